title: "Figure 5: production in a cell of its own"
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
  transform: [none, segregate]
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
labels: { transform: Cells, none: one cell, segregate: production apart }
figures:
  - name: figure-5
    kind: rank
    metric: machines
    compare: percent
    statistic: p90
    x-label: More machines (%)
    y-label: Cells at or below (%)
    reference:
      - name: published cells
        quantiles: [0, 29, 58.5] # published: 5b, segregation
    caption: >-
      Extra machines needed if production and non-production tasks run in separate cells.
      Production tasks have priority 9 or higher in the trace.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      Up to ${pending-allowance%} of the tasks may stay pending.
tables:
  - name: table-5
    metric: { More machines: machines }
    compare: percent
    statistic: p90
