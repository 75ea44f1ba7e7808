services:
  web:
    image: registry.example/shop:${TAG:-3}
    command: serve --title "The shop"
    ports: ["8080:8000"]
    environment:
      DATABASE_URL: postgres://shop:swordfish@db/shop
    depends_on:
      db: { condition: service_healthy }
      cache: { condition: service_started }
    restart: unless-stopped
    deploy:
      replicas: 2
  db:
    image: postgres:17
    expose: [5432]
    cpus: 1
    mem_limit: 1g
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -U shop
      interval: 5s
      retries: 5
  cache:
    image: redis:7
volumes:
  data:
secrets:
  password: { file: ./password.txt }
