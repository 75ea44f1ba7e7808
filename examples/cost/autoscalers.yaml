# Run it from the repository's root:
#   experiments run examples/cost/autoscalers.yaml --out out/autoscalers
# The catalogue has AWS's on-demand prices in dollars, as Eva (EuroSys '25) lists them, and a boot delay within its range.
title: What placement costs under a cluster autoscaler
run: replay
options:
  trace: part:100:google-2011-4h
  catalogue: examples/cost/catalogue.csv
  start: empty
  accounting: limits
  preemption: kubernetes # one rule for all scores
  checkpoint-interval: 10m # an eviction loses the work since the last one
vary:
  autoscaler: [cluster-autoscaler-style, karpenter-style]
  score:
    LeastAllocated: { policy: kube-1.34 }
    MostAllocated: { policy: kube-1.34-most-allocated }
    Borg-style: { policy: borg-hybrid }
    shape-fit-2: { policy: shape-fit-2 }
    random: { policy: random-fit }
seeds: 40
resample: true
metrics: [cost, cost_lower_bound, tasks_disrupted, preemptions, task_hours_waited]
baseline: { score: LeastAllocated }
labels: { cost: Cost ($) }
figures:
  - { name: cost, kind: bars, x: score, metric: cost, compare: difference, panels: autoscaler }
  - { name: cost-against-waiting, kind: scatter, metric: [task_hours_waited, cost], panels: autoscaler }
