title: "Figure 14: coarse conflicts and all-or-nothing commits"
run: replay
options:
  trace: google-2011-4h
  # Every job arrives at its recorded time, also those that never ran.
  never-ran: offer
  children: open-loop
  warm-up: 0s
  usage-ratio: cpu=0.27,ram=0.79
  policy: borg-hybrid
  queue: round-robin
  start: recorded
  after-eviction: continue
  pass-every: 1s
  spread-services: false
  average-until: end
  schedulers: 1
  service-decision-time: "job=${t_job},task=5ms"
vary:
  conflicts: [fine, coarse]
  commit: [incremental, all-or-nothing]
  placement:
    best machine:
    best of 10: { sample: 10 }
  t_job: [1s, 10s, 30s, 100s]
baseline: { conflicts: fine, commit: incremental }
seeds: 3
quick: { options: { until: 70m }, vary: { t_job: [10s, 30s] }, seeds: 2 }
labels: { t_job: Decision time }
figures:
  - name: figure-14
    x: t_job
    x-label: Decision time for a service job (s)
    panels:
      - { title: best machine, only: &best { placement: best machine }, label: Conflict fraction, metric: conflict_fraction.service }
      - { title: best of 10, only: &sampled { placement: best of 10 }, label: Conflict fraction, metric: conflict_fraction.service }
      - { title: best machine, only: *best, label: "Scheduler busyness (%)", metric: scheduler_busyness.service }
      - { title: best of 10, only: *sampled, label: "Scheduler busyness (%)", metric: scheduler_busyness.service }
    log: x
    caption: >-
      Conflicts and busyness of the service scheduler, which runs in parallel with one batch scheduler.
      Scheduling takes 0.1 s per batch job, plus ${service-decision-time.task} per task.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      The replay starts from the recorded placement, and restarts take no decision time.
tables:
  - { name: table-14, metric: { Service conflict fraction: conflict_fraction.service }, columns: commit }
