"""Count the machines that a custom score and three built-in policies need."""

from first_score import balanced

import fauxmaster as fm

policies = ["borg-hybrid", "best-fit", "kube-default", balanced]
comparison = fm.compare("part:200:google-2011-t0", policies, trials=5, out="out/own-scheduler")
print(comparison.summary())
