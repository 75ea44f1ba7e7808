title: "Figure 10: no reclamation"
run: compact
options:
  trace: google-2011-t0
  policy: borg-hybrid
  queue: round-robin
  trials: 1
  pending-allowance: 0.002
  keep-constraints: false
vary:
  # The usage of 677 tasks of the trace, and about the mean and the median reservation in the paper's figure 11.
  reservation: ["cpu=0.27,ram=0.79", "cpu=0.75,ram=0.73", "cpu=0.85,ram=0.88"]
  accounting:
    reclaimed: { accounting: reclaimed, usage-ratio: "${reservation}" }
    limits: { accounting: limits }
baseline: { accounting: reclaimed }
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
labels:
  cpu=0.27,ram=0.79: CPU 27 %, RAM 79 %
  cpu=0.75,ram=0.73: CPU 75 %, RAM 73 %
  cpu=0.85,ram=0.88: CPU 85 %, RAM 88 %
figures:
  - name: figure-10
    kind: strip
    metric: machines
    compare: percent
    statistic: p90
    x-label: More machines (%)
    reference:
      - name: the paper’s cells
        quantiles: [4.5, 23.5, 43.5] # published: 10, no reclamation
    caption: >-
      Extra machines needed without resource reclamation, when every task is charged its full limit.
      Each row assumes a different ratio of reservation to limit, and the result follows mostly from that assumption.
      Tasks are placed by ${policy}. Up to ${pending-allowance%} of the tasks may stay pending.
tables:
  - { name: table-10, metric: { More machines: machines }, compare: percent, statistic: p90 }
