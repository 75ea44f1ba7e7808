name: web
priority: 50
count: 2
limit: { cpu: 250m, ram: 64MiB }
run:
  command: [python3, -m, http.server, $PORT_HTTP, --bind, 127.0.0.1]   # on several machines, omit --bind
  restart: always
container:
  ports: { http: 0 }
  health:
    readiness: { tcp: http, every_ms: 500 }
service:
  ports: { http: 8042 }
