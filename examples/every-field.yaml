# Each field of a job file once, with a value that is allowed. docs/reference/job-file.md takes its examples from here.
name: shop
user: ann
priority: 200
count: 3
limit: { cpu: 500m, ram: 256MiB, disk: 2GiB, gpu: { count: 1, milli: 500 } }
constraints:
  - { attribute: kernel, op: ">", value: 5 }
  - { attribute: zone, op: in, values: [north, south], soft: 10 }
different_machines: true
spread: [{ domain: rack, max_per_domain: 1 }]
packages: [fonts]
max_disrupted: 1
tasks: [{ index: 0, limit: { cpu: 2, ram: 1GiB } }]
run:
  command: [./serve, --port, $PORT_WEB]
  restart: always
  failures_max: 5
  grace_seconds: 30
  drain_seconds: 5
  every_machine: false
  start_after: [migrate]
  update_max_down: 1
  healthy_seconds: 10
  canary: 1
  give_up_seconds: 600
  latency_sensitive: true
  stop_after_disconnect_seconds: 60
container:
  image: registry.example/shop:3
  env: { MODE: production }
  ports: { web: 0 }
  packages:
    tools:
      from: /srv/tools.tar.gz
      sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
  kept: { db: 10GiB }
  kept_at: { db: /var/lib/db }
  files: { /etc/shop.conf: title = Shop }
  secrets: { key: { from: /etc/cell-secrets/ann/key } }
  health:
    start_up: { command: [test, -e, /tmp/ready], every_ms: 100, timeout_ms: 500, failures_max: 300 }
    live: { http: { port: web, path: /healthz } }
  processes_max: 100
  files_max: 1000
  ram_high: 200MiB
  ram_low: 64MiB
  own_cpus: true
  io: { weight: 200, read_per_second: 50MiB, write_per_second: 20MiB }
  require: [ram-high]
---
name: report
priority: 100
limit: { ram: 128MiB }
alloc_set: envelope
tied_to_machines: false
tasks: [{ index: 0, machine: m-1, alloc: 0, ran_seconds: 60 }]
run:
  time_limit_seconds: 3600
  schedule: { cron: 30 3 * * 1-5, zone: Europe/Berlin }
container:
  bundle: /srv/report
  ports: { admin: 8080 }
  health: { live: { tcp: admin } }
---
name: train
priority: 100
count: 4
limit: { cpu: 2, ram: 4GiB }
run:
  gang: true
  gang_min: 2
  gang_rack: preferred
  wait_for_quota: true
---
name: sweep
priority: 100
count: 200
limit: { cpu: 500m, ram: 1GiB }
run:
  restart: never
  max_running: 4
  at_most_once: true
  checkpoint_seconds: 1800
  start_after_end: [train]
  working_directory: /home/ann/sweep
  output: out-${BORG_INDEX}.txt
  error_output: /dev/null
---
name: front-blue
group: shop
priority: 200
limit: { cpu: 500m, ram: 256MiB }
run: { restart: always, max_surge: 1 }
container:
  image: registry.example/front:7
  arguments: [--verbose]
  ports: { http: 0 }
  hosts: { db: shop-db }
  metric: { port: http, path: /load }
  health: { ready: { tcp: http } }
service:
  name: front
  ports: { http: 8000 }
  public: { http: 8080 }
  affinity: true
  with_unready: false
  headless: false
scale:
  min: 2
  max: 20
  cpu: 60%
  ram: 200MiB
  metric: 100
  every_seconds: 15
  up: { window_seconds: 60, tasks: 2, percent: 50, period_seconds: 60 }
  down: { window_seconds: 600 }
  advise_only: false
auto: ram
auto_rules:
  min: { cpu: 100m, ram: 64MiB }
  max: { ram: 2GiB }
  tolerance: low
  every_seconds: 300
  advise_only: true
---
# `borgcfg submit` writes such a job for a Slurm batch script, with a command that starts the script.
name: points
priority: 100
count: 3
limit: { cpu: 1 }
run:
  command: [/home/ann/points.sh]
  restart: never
  working_directory: /home/ann
  script: { runs_on: first, process_count: 1, array_size: 3, output: "point-%a.out", error_output: "point-%a.err", exclusive: true }
