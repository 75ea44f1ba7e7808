title: "Figure 5: production in a cell of its own"
run: compact
options:
  trace: google-2011-t0
  policy: borg-hybrid
  accounting: reclaimed
  usage-ratio: cpu=0.27,ram=0.79
  trials: 1
vary:
  transform: [none, segregate]
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
figures:
  - name: figure-5
    kind: rank
    metric: machines
    compare: percent
    statistic: p90
    x-label: more machines, %
    y-label: cells, %
    reference:
      - name: published cells
        quantiles: [0, 29, 58.5] # published: 5b, segregation
    caption: >-
      What separate cells for production and for other work cost. Production is priority 9 and above.
      Assumed: our reconstruction of the score, reservations of 27 % (CPU) and 79 % (memory) of the limits,
      and that any 0.2 % of the tasks may stay pending.
tables:
  - name: table-5
    metric: { more machines: machines }
    compare: percent
    statistic: p90
