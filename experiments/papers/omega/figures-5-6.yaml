title: "Figures 5 and 6: monolithic and shared-state schedulers"
run: replay
options:
  trace: google-2011-4h
  # Every job arrives at its recorded time, also those that never ran.
  never-ran: offer
  children: open-loop
  warm-up: 0s
  usage-ratio: cpu=0.27,ram=0.79
  policy: random-fit
  start: recorded
  after-eviction: continue
  pass-every: 1s
  spread-services: false
  average-until: end
vary:
  architecture:
    monolithic: { schedulers: monolithic, decision-time: "job=${t_job},task=5ms" }
    monolithic with a fast path: { schedulers: monolithic, service-decision-time: "job=${t_job},task=5ms" }
    shared state: { schedulers: 1, service-decision-time: "job=${t_job},task=5ms" }
  t_job: [0.01s, 0.1s, 1s, 10s, 30s, 100s]
seeds: 3
quick: { options: { until: 70m }, vary: { t_job: [0.1s, 1s, 10s, 100s] }, seeds: 2 }
labels: { t_job: Decision time }
figures:
  - name: figure-5
    x: t_job
    x-label: Decision time for a service job (s)
    metric: { batch: scheduler_wait_s.batch, service: scheduler_wait_s.service }
    y-label: Mean job wait (s)
    panels: architecture
    log: [x, y]
    reference: [{ name: the paper's target, value: 30 }]
    caption: >-
      The time that a job waits for its first scheduling attempt. The plain monolithic scheduler takes as long for a
      batch job as for a service job. With a fast path or shared state, a batch job takes 0.1 s.
      Each task adds ${service-decision-time.task}. The paper's lightweight simulator places tasks at random.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      The replay starts from the recorded placement, and restarts take no decision time.
  - name: figure-6
    x: t_job
    x-label: Decision time for a service job (s)
    metric: { batch: scheduler_busyness.batch, service: scheduler_busyness.service }
    y-label: Scheduler busyness (%)
    panels: architecture
    log: x
    caption: >-
      The share of time spent scheduling each job class, in the runs of figure 5. A monolithic scheduler's busyness is
      the sum of both classes. Values are means over the replay, whereas the paper reports medians of daily values.
tables:
  - { name: table-5, metric: { Wait of batch jobs: scheduler_wait_s.batch }, columns: architecture }
  - { name: table-6, metric: { Busyness: scheduler_busyness }, columns: architecture }
