"""Compare a custom score with a built-in policy in a study."""

import fauxmaster as fm


@fm.by_class
def tightest(task, machines):
    return -machines.left_cpu_share


study = fm.study(
    version=2,
    run="compact",
    options={"trace": "part:100:google-2011-t0", "trials": 1},
    vary={"policy": ["borg-hybrid", tightest]},
    metrics=["machines"],
    out="out/studies-python",
)
print(study.summary())
