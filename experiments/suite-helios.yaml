# The workload with priorities that was set aside while least-loss was tuned. docs/results.md has the results.
title: Priorities and preemption on Helios
about: >-
  All policies get identical requests and the same queue. The trace has no priorities, so each job's band is drawn at random,
  with the same shares as in the case `philly` of the benchmark.
version: 1
share: 0.2%
seeds: 5
policies: [least-loss, shape-fit-2, borg-hybrid, kube-1.34, kube-1.34-most-allocated, random-fit]
variants:
  priorities:
    - shape-fit-2 --preemption kubernetes
    - least-loss+optimizer
options: { spread-services: true, racks: 10, taint-gpu-nodes: true, whole-gpus: true }

cases:
  helios-priorities:
    about: Four fifths of the GPU jobs from 20 days in September on the Helios cluster Venus, on 110 nodes with 8 GPUs.
    question: priorities
    source: helios-venus
    options:
      trace: "helios:${helios-venus}"
      cluster: ["110:gpu=8"]
      from: 154d
      for: 20d
      load: 0.8
      draw-priorities: production=30%,batch=30%,free=40%
