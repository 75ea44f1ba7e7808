services:
  web:
    build: !reset null
    command: [serve]
    environment:
      MODE: production
      DEBUG: !reset
    volumes: ["uploads:/uploads/"]
    stop_grace_period: 1m30s
    deploy:
      replicas: 4
      restart_policy: { delay: 5s }
      update_config: { parallelism: 2, monitor: 20s, order: start-first }
volumes:
  uploads:
