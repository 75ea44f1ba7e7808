# docs/results.md has the result of this study:
#   experiments run examples/borg-and-kubernetes.yaml --out out/borg-and-kubernetes
title: The machines that Borg and Kubernetes need for Google's cell
run: compact
options:
  trace: part:500,seed=${seed}:google-2011-t0
  accounting: limits
  spread-services: true
  racks: 10
  trials: 1
  keep-constraints: false
vary:
  policy: [borg-hybrid, kube-1.34, kube-1.34-most-allocated, shape-fit-2, random-fit]
  pending-share: [0.005, 0.01, 0.02, 0.05]
seeds: 10
metrics: [machines]
labels:
  pending-share: Share of the demand that may wait
  kube-1.34: Kubernetes
  kube-1.34-most-allocated: Kubernetes with MostAllocated
  borg-hybrid: Borg-style
  random-fit: Random
figures:
  - { name: machines, x: pending-share, metric: machines, compare: percent, log: x }
