title: "Figure 9: sizes in powers of two"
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
  transform: [none, buckets=lower, buckets=upper]
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
labels: { transform: Buckets, none: exact sizes, buckets=lower: lower bound, buckets=upper: upper bound }
figures:
  - name: figure-9
    kind: strip
    metric: machines
    compare: percent
    statistic: p90
    x-label: More machines (%)
    reference:
      - name: the paper’s cells
        quantiles: [-14.5, 31.5, 63.5] # published: 9, lower bound
        only: { transform: buckets=lower }
      - name: the paper’s cells
        quantiles: [22.5, 47.5, 111] # published: 9, upper bound
        only: { transform: buckets=upper }
    caption: >-
      Extra machines needed if the limits of production tasks are rounded up to powers of two, starting at 0.5 cores
      and 1 GiB. Reservations are not rounded. Some rounded tasks do not fit even in four copies of the cell. The lower
      bound excludes these tasks, and the upper bound adds one machine for each. The trace has only normalised units, so
      the largest machine is assumed to have 32 cores and 128 GiB, which the rounded sizes divide evenly.
      Tasks are placed by ${policy}. Reservations are assumed to be ${usage-ratio.cpu%} of the CPU limit and ${usage-ratio.ram%} of the memory limit.
      Up to ${pending-allowance%} of the tasks may stay pending.
tables:
  - { name: table-9, metric: { More machines: machines }, compare: percent, statistic: p90 }
  - { name: table-9-unfit, metric: [machines, unfit_count], statistic: p90 }
