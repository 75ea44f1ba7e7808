title: "Figure 4: compaction"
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
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
figures:
  - name: figure-4
    kind: rank
    metric: compacted_size
    statistic: p90
    x-label: Compacted size (% of the original)
    y-label: Cells at or below (%)
    reference:
      - name: published cells
        quantiles: [66.5, 84.5, 98.5] # published: 4, compacted size
    caption: >-
      The minimum number of machines that hold the workload, as a share of the original cell.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      Up to ${pending-allowance%} of the tasks may stay pending.
tables:
  - { name: table-4, metric: [machines, compacted_size], statistic: p90 }
