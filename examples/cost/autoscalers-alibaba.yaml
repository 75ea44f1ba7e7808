# The study of autoscalers.yaml on short batch tasks. Run it from the repository's root, with server_event.csv and
# batch_task.csv of Alibaba's cluster trace of 2017 in the folder `alibaba-2017`:
#   experiments run examples/cost/autoscalers-alibaba.yaml --out out/autoscalers-alibaba
title: What placement costs under a cluster autoscaler, on Alibaba's batch tasks
run: replay
options:
  trace: part:5:alibaba-2017:alibaba-2017
  catalogue: examples/cost/catalogue.csv
  start: empty
  accounting: limits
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
