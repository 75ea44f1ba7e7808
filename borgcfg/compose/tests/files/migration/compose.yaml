services:
  app:
    image: app
    depends_on:
      migrate: { condition: service_completed_successfully }
  migrate:
    image: app
    entrypoint: [python, manage.py]
    command: migrate
    restart: on-failure:3
