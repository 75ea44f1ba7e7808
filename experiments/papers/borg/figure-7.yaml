title: "Figure 7: smaller cells"
run: compact
options:
  trace: google-2011-t0
  policy: borg-hybrid
  accounting: reclaimed
  usage-ratio: cpu=0.27,ram=0.79
  trials: 1
vary:
  transform: [none, cells=2, cells=5, cells=10]
seeds: 11
quick: { options: { trace: "part:1000:google-2011-t0" }, seeds: 3 }
figures:
  - name: figure-7
    kind: rank
    metric: machines
    compare: percent
    statistic: p90
    x-label: more machines, %
    y-label: cells, %
    reference:
      - name: published, 2 cells
        quantiles: [-4.5, 9.5, 45] # published: 7b, 2 cells
        only: { transform: cells=2 }
      - name: published, 5 cells
        quantiles: [-1, 40, 140.5] # published: 7b, 5 cells
        only: { transform: cells=5 }
      - name: published, 10 cells
        quantiles: [8.5, 66.5, 222] # published: 7b, 10 cells
        only: { transform: cells=10 }
    caption: >-
      What it costs to deal the jobs to several cells, after a new shuffle for each seed. The only constraint here is that
      some jobs want different machines.
      Assumed: our reconstruction of the score, reservations of 27 % (CPU) and 79 % (memory) of the limits,
      and that any 0.2 % of the tasks may stay pending.
tables:
  - name: table-7
    metric: { more machines: machines }
    compare: percent
    statistic: p90
