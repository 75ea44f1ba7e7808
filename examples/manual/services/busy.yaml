name: busy
priority: 50
limit: { cpu: 250m, ram: 64MiB }
scale: { min: 1, max: 3, metric: 100, every_seconds: 1 }
run:
  command: [sh, -c, "echo 300 > load; exec python3 -m http.server $PORT_HTTP --bind 127.0.0.1"]
  restart: always
container:
  ports: { http: 0 }
  metric: { port: http, path: /load }
