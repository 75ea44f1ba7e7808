# A small shop for docs/cell/from-compose.md: `web` asks `stock` for each page, and `stock` keeps its data in a volume.
name: shop
services:
  web:
    image: ${IMAGE:-busybox:1.37}
    entrypoint: [sh, -c]
    command:
      - |
        mkdir -p /tmp/cgi-bin && cd /tmp
        printf '#!/bin/sh\necho; echo "$$GREETING $$(wget -qO- http://stock:7000)"' > cgi-bin/index.cgi
        chmod +x cgi-bin/index.cgi
        exec httpd -f -p 8000
    environment:
      GREETING: We have
    ports: ["8080:8000"]
    depends_on: [stock]
    healthcheck:
      test: wget -qO- http://127.0.0.1:8000 | grep apples
    restart: always
    stop_grace_period: 1s
    cpus: 0.1
    mem_limit: 32m
  stock:
    image: ${IMAGE:-busybox:1.37}
    entrypoint: [sh, -c]
    command: ["cd /data && { test -e index.html || echo 12 apples > index.html; } && exec httpd -f -p 7000"]
    expose: [7000]
    volumes: ["data:/data"]
    restart: always
    stop_grace_period: 1s
    cpus: 0.1
    mem_limit: 32m
volumes:
  data:
