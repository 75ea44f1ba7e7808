x-common: &common
  image: replaced
  restart: always
  x-team: sales
services:
  short:
    <<: *common
    profiles: [short]
    image: app
    command: run 'a b' "" c\ d
    environment: [COUNTRY=NO, VERSION=1.10]
    ports: ["8080:80"]
    volumes: ["data:/data"]
    secrets: [key]
    healthcheck: { test: exit 0 }
    ulimits: { nofile: 2000 }
    networks: [default]
  long:
    image: app
    <<: [*common]
    profiles: [long]
    command: [run, a b, "", c d]
    environment: { COUNTRY: NO, VERSION: 1.10 }
    ports: [{ target: 80, published: "8080", protocol: tcp }]
    volumes: [{ type: volume, source: data, target: /data }]
    secrets: [{ source: key, target: key }]
    healthcheck: { test: [CMD-SHELL, exit 0] }
    ulimits: { nofile: { soft: 1000, hard: 2000 } }
    networks: { default: {} }
volumes:
  data:
secrets:
  key: { file: key.txt }
