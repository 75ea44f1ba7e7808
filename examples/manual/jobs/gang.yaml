name: ranks
priority: 50
count: 2
limit: { cpu: 1, ram: 64MiB }
run:
  command: [sh, -c, 'echo "rank $RANK of $WORLD_SIZE"']
  gang: true
  time_limit_seconds: 3600
