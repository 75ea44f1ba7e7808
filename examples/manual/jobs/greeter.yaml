name: greeter
priority: 50
count: 2
limit: { cpu: 100m, ram: 64MiB }
container:
  env: { GREETING: hello }
run:
  command: [sh, -c, "echo $GREETING; exec sleep 86400"]
  restart: always
  healthy_seconds: 0
