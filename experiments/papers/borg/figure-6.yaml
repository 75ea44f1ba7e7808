title: "Figure 6: a cell for each large user"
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
  transform: [none, user-cells=10TiB, user-cells=100TiB]
seeds: 11
quick:
  options: { trace: "part:1000:google-2011-t0" }
  # Users have 8 % of their tasks on this part of the cell.
  vary: { transform: [none, user-cells=0.8TiB, user-cells=8TiB] }
  seeds: 3
labels: { transform: Own cells, none: one cell, user-cells=10TiB: from 10 TiB, user-cells=100TiB: from 100 TiB, user-cells=0.8TiB: from 0.8 TiB, user-cells=8TiB: from 8 TiB }
figures:
  - name: figure-6
    kind: strip
    metric: machines
    compare: percent
    statistic: p90
    x-label: More machines (%)
    reference:
      - name: the paper’s cells
        quantiles: [68, 90, 160]
        only: { transform: [user-cells=10TiB, user-cells=0.8TiB] }
      - name: the paper’s cells
        quantiles: [25, 50]
        only: { transform: [user-cells=100TiB, user-cells=8TiB] }
    caption: >-
      Extra machines needed if every user who reaches the stated memory threshold gets a separate cell, compared with
      the approximate range of the paper's five cells. The trace has only normalised units, so the largest machine is
      assumed to have 128 GiB. At that scale, no user reaches 100 TiB.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      Up to ${pending-allowance%} of the tasks may stay pending.
tables:
  - { name: table-6, metric: { More machines: machines }, compare: percent, statistic: p90 }
  - { name: table-6-cells, metric: [cell_count, machines], statistic: p90 }
