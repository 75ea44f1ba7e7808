name: squares
priority: 50
count: 3
limit: { cpu: 100m, ram: 64MiB }
run:
  command: [sh, -c, "echo $BORG_INDEX squared is $((BORG_INDEX * BORG_INDEX))"]
