# The usage that was set aside while shape-fit-2 was tuned. docs/results.md has the commands and the results.
title: Placement scores on Tianchi's services
about: >-
  A thirtieth of the applications from Alibaba's 2018 scheduling contest, without their anti-affinity rules.
  The trace covers one day, which the replay repeats. The repetition favours policies that learn from past usage.
version: 1
share: 0.2%
max-cpu-unserved: 0.1%
max-memory-shortage: 0.1%
seeds: 5
tuning-seeds: 3
policies: [shape-fit-2, shape-fit, load-aware, borg-hybrid, best-fit, kube-1.34, kube-1.34-most-allocated, random-fit]
options:
  spread-services: true
  racks: 10
  redeploy: 48h

cases:
  tianchi-fixed-ratio:
    about: Services on 55 machines. The scheduler counts only half of each task's peak CPU usage.
    question: safety
    setting: stress test
    source: tianchi
    options:
      trace: "jobs:out/tianchi-services/jobs.csv.gz"
      usage: out/tianchi-services/usage.csv.gz
      cluster: ["55:cpu=92,ram=384Gi"]
      until: 5d
      accounting: right-sized
      usage-ratio: cpu=0.5,ram=1
  tianchi-safe:
    about: Services whose CPU requests are the 90th percentile of their past usage times a tuned factor.
    question: safe-capacity
    source: tianchi
    factors: [0.5, 0.7, 0.8, 0.85, 0.9, 0.95, 1, 1.1]
    options:
      trace: "jobs:out/tianchi-services/jobs.csv.gz"
      usage: out/tianchi-services/usage.csv.gz
      cluster: ["55:cpu=92,ram=384Gi"]
      right-size: p90,cpu=${factor}
