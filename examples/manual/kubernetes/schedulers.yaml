run: replay
options:
  trace: kube-history:examples/kube-history/shop.jsonl.gz
  sample-every: 10s
vary:
  scheduler:
    recorded: { recorded: true }
    kube-1.34: { policy: kube-1.34 }
    MostAllocated: { policy: kube-1.34-most-allocated }
    least-loss: { policy: least-loss }
seeds: 5
tables:
  - { name: nodes, metric: [nodes_in_use, cpu_waiting] }
