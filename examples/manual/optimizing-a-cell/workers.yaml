name: workers
priority: 50
count: 2
limit: { cpu: 500m, ram: 64MiB }
run:
  command: [sleep, "3600"]
  restart: always
  healthy_seconds: 1
