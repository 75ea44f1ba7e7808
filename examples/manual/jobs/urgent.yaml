name: urgent
priority: 200
limit: { cpu: 100m, ram: 64MiB }
run:
  command: [sleep, "600"]
