name: large
priority: 50
limit: { cpu: 500, ram: 64MiB }   # 500 cores, where 500m (half a core) was meant
run:
  command: [sleep, "600"]
