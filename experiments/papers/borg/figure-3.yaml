title: "Figure 3: evictions by cause"
run: replay
options:
  trace: google-2011-4h
  warm-up: 1h
  start: recorded
  after-eviction: continue
  pass-every: 1s
  spread-services: false
  average-until: end
vary:
  scheduler:
    recorded: { recorded: true }
    CPU 27 %, RAM 79 %: { policy: borg-hybrid, queue: round-robin, usage-ratio: "cpu=0.27,ram=0.79" }
    CPU 75 %, RAM 73 %: { policy: borg-hybrid, queue: round-robin, usage-ratio: "cpu=0.75,ram=0.73" }
    CPU 85 %, RAM 88 %: { policy: borg-hybrid, queue: round-robin, usage-ratio: "cpu=0.85,ram=0.88" }
seeds: 3
quick: { options: { trace: "part:1000:google-2011-4h" }, seeds: 2 }
figures:
  - name: figure-3
    kind: bars
    x: scheduler
    x-label: ""
    panels:
      - title: production
        label: Evictions per task-week
        metric: &production
          preemption: eviction_rate.preemption.prod
          machine removed: eviction_rate.machine-removed.prod
          out of resources: eviction_rate.out-of-resources.prod
        reference: [{ name: "published, all causes", value: 0.3 }]
      - title: other work
        label: Evictions per task-week
        metric: &others
          preemption: eviction_rate.preemption.non-prod
          machine removed: eviction_rate.machine-removed.non-prod
          out of resources: eviction_rate.out-of-resources.non-prod
        reference: [{ name: "published, all causes", value: 8.5 }]
    caption: >-
      Eviction rates in the last three hours of the four-hour trace, as recorded and as simulated with borg-hybrid.
      The simulation assumes that reservations are the stated fixed shares of the CPU and memory limits, so no machine
      runs out of resources. The trace does not record why a task was evicted. A recorded eviction therefore counts as
      a preemption unless its machine was removed, and machine shutdowns cannot be distinguished from failures.
tables:
  - { name: table-3-production, metric: *production, caption: Evictions per task-week for production tasks. }
  - { name: table-3-others, metric: *others, caption: Evictions per task-week for non-production tasks. }
