"""Play an episode of `Replay-v2` with two simple agents."""

import gymnasium
import numpy as np

import fauxmaster.gym  # noqa: F401  (registers the environments)

GPU = 3
env = gymnasium.make("fauxmaster/Replay-v2")
chance = np.random.default_rng(1)

for agent in ["random", "tightest"]:
    seen, _ = env.reset(seed=1)
    total, terminated, truncated = 0.0, False, False
    while not (terminated or truncated):
        allowed = np.flatnonzero(seen["mask"][:-1])
        tightest = allowed[seen["free"][allowed, GPU].argmin()]
        action = chance.choice(allowed) if agent == "random" else tightest
        seen, reward, terminated, truncated, _ = env.step(action)
        total += reward
    print(f"{agent}: return {total:.2f}")
