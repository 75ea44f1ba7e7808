# `caller` finds `web` by its name, and `web` grows with its load: docs/cell/services.md.
name: web
priority: 50
limit: { cpu: 100m, ram: 64MiB }
scale: { min: 2, max: 8, cpu: 60% }
run:
  command: [python3, -m, http.server, $PORT_HTTP, --bind, 127.0.0.1]    # on several machines, leave --bind out
  restart: always
  drain_seconds: 5
container:
  ports: { http: 0 }
  health: { ready: { tcp: http } }
---
name: caller
priority: 50
limit: { cpu: 200m, ram: 64MiB }
run:
  command:
    - python3
    - -uc
    - |
      import time, urllib.request
      while True:
          print("web answers", urllib.request.urlopen("http://web/").status)
          time.sleep(1)
  restart: always
