title: "Figure 13: one batch scheduler or three"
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
  decision-time: "job=${t_job},task=5ms"
  service-decision-time: job=0.1s,task=5ms
vary:
  schedulers: [1, 3]
  placement:
    best machine:
    best of 10: { sample: 10 }
  t_job: [0.1s, 2s, 4s, 5s, 6s, 10s, 12s, 14s, 16s, 20s]
seeds: 3
quick: { options: { until: 70m }, vary: { t_job: [1s, 4s, 8s, 16s] }, seeds: 2 }
labels: { t_job: Decision time }
figures:
  - name: figure-13
    x: t_job
    x-label: Decision time for a batch job (s)
    panels:
      - { label: "Scheduler busyness (%)", metric: scheduler_busyness.batch }
      - { label: Conflict fraction, metric: conflict_fraction.batch }
    reference:
      - { name: "published saturation, 1", at: 4 }
      - { name: "published saturation, 3", at: 15 }
    caption: &caption >-
      One batch scheduler compared with three. Each scheduler picks either the best of all machines or the best of a
      random sample. The paper instead ran Google's scheduler, with constraints, for 24 hours.
      Scheduling takes ${service-decision-time.job} per service job, plus ${decision-time.task} per task.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      The replay starts from the recorded placement, and restarts take no decision time.
  - name: figure-13-wait
    x: t_job
    x-label: Decision time for a batch job (s)
    metric: scheduler_wait_s.batch
    y-label: Mean job wait (s)
    log: y
    reference: [{ name: the paper's target, value: 30 }]
    caption: *caption
tables:
  - { name: table-13, metric: { Batch busyness: scheduler_busyness.batch }, columns: schedulers }
  - { name: table-13-conflicts, metric: { Batch conflict fraction: conflict_fraction.batch }, columns: schedulers }
