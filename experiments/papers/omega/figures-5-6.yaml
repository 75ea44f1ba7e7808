title: "Figures 5 and 6: monolithic against shared state"
run: replay
options:
  trace: google-2011-4h
  # Every job arrives at its recorded time, also those that never ran.
  never-ran: offer
  children: open-loop
  warm-up: 0s
  usage-ratio: cpu=0.27,ram=0.79
  policy: random-fit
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
      The wait of a job for its first attempt. Without a fast path, batch jobs take as long as services; with one, and
      with shared state, they take 0.1 s. Each task takes ${service-decision-time.task}. The paper's lightweight simulator places at random.
      Assumed: placement by ${policy}, reservations of ${usage-ratio.cpu%} (CPU) and ${usage-ratio.ram%} (memory) of the limits, the recorded start, and
      that restarts take no decision time.
  - name: figure-6
    x: t_job
    x-label: Decision time for a service job (s)
    metric: { batch: scheduler_busyness.batch, service: scheduler_busyness.service }
    y-label: Scheduler busyness (%)
    panels: architecture
    log: x
    caption: >-
      The share of time that is spent on each class of jobs, in the same runs; a monolithic scheduler is busy for the sum.
      It is a mean over the hours, where the paper has medians of days.
tables:
  - { name: table-5, metric: { Wait of batch jobs: scheduler_wait_s.batch }, columns: architecture }
  - { name: table-6, metric: { Busyness: scheduler_busyness }, columns: architecture }
