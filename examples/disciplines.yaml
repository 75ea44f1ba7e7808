# Compares queue disciplines on a job log. Put your own log here, and run:
#   experiments run examples/disciplines.yaml --out out/disciplines
title: Queue disciplines
run: replay
options:
  trace: swf:examples/table/jobs.swf
vary:
  queue: [fifo, fcfs, easy, conservative, sjf, fair-share]
baseline: { queue: easy }
# A seed changes nothing on one pool of processors. `resample: true` with more seeds gives confidence intervals.
seeds: 1
metrics: [wait_s.mean, wait_s.max, bounded_slowdown.mean, fairness, timeouts]
labels: { queue: Discipline }
figures:
  - name: waits
    kind: bars
    x: queue
    metric: [wait_s.mean, wait_s.max]
    panels: metric
    caption: The discipline with the best mean often starves somebody.
  - name: waits-by-width
    kind: bars
    x: queue
    metric: { 1 processor: wait_s.mean.width-1, 2 to 9: wait_s.mean.width-2-9, 10 to 99: wait_s.mean.width-10-99, 100 to 999: wait_s.mean.width-100-999 }
    y-label: Mean wait (s)
    caption: Mean wait by the width of the job.
  - name: slowdowns
    kind: cdf
    metric: job_slowdown
    log: x
    caption: Bounded slowdown, with runs below 10 s counted as 10 s.
  - name: gantt
    kind: gantt
    metric: schedule
    panels: queue
    caption: The consecutive jobs with the most work, in the order of their submission.
