title: "Figure 10: no reclamation"
run: compact
options: { trace: google-2011-t0, policy: borg-hybrid, trials: 1 }
vary:
  # The usage of 677 tasks of the trace, and about the mean and the median reservation in the paper's figure 11.
  reservation: ["cpu=0.27,ram=0.79", "cpu=0.75,ram=0.73", "cpu=0.85,ram=0.88"]
  accounting:
    reclaimed: { accounting: reclaimed, usage-ratio: "${reservation}" }
    limits: { accounting: limits }
baseline: { accounting: reclaimed }
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
figures:
  - name: figure-10
    kind: rank
    metric: machines
    compare: percent
    statistic: p90
    x-label: more machines, %
    y-label: cells, %
    reference:
      - name: published cells
        quantiles: [4.5, 23.5, 43.5] # published: 10, no reclamation
    caption: >-
      What it costs to charge every task its limits, for three assumed ratios of reservation to limit; the result mostly
      gives that assumption back. Also assumed: our reconstruction of the score, and that any 0.2 % of the tasks may stay
      pending.
tables:
  - { name: table-10, metric: { more machines: machines }, compare: percent, statistic: p90 }
