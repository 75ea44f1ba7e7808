title: "Figure 7: smaller cells"
run: compact
options:
  trace: google-2011-t0
  policy: borg-hybrid
  queue: round-robin
  accounting: reclaimed
  usage-ratio: cpu=0.27,ram=0.79
  trials: 1
  pending-allowance: 0.002
  keep-constraints: false
vary:
  transform: [none, cells=2, cells=5, cells=10]
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
labels: { transform: Split, none: one cell, cells=2: 2 cells, cells=5: 5 cells, cells=10: 10 cells }
figures:
  - name: figure-7
    kind: strip
    metric: machines
    compare: percent
    statistic: p90
    x-label: More machines (%)
    reference:
      - name: the paper’s cells
        quantiles: [-4.5, 9.5, 45] # published: 7b, 2 cells
        only: { transform: cells=2 }
      - name: the paper’s cells
        quantiles: [-1, 40, 140.5] # published: 7b, 5 cells
        only: { transform: cells=5 }
      - name: the paper’s cells
        quantiles: [8.5, 66.5, 222] # published: 7b, 10 cells
        only: { transform: cells=10 }
    caption: >-
      Extra machines needed if the jobs are divided among several smaller cells. Each seed shuffles the jobs differently.
      The only placement constraint is that some jobs need a different machine for each task.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      Up to ${pending-allowance%} of the tasks may stay pending.
tables:
  - name: table-7
    metric: { More machines: machines }
    compare: percent
    statistic: p90
