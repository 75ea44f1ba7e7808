"""Train a placement agent in `Replay-v2` with the cross-entropy method, and test it on unseen seeds."""

import argparse
import time

import gymnasium
import numpy as np

import fauxmaster.gym  # noqa: F401  (registers the environments)

CPU_RAM_GPU = [0, 1, 3]
FEATURE_COUNT = 6


def features(seen, rows):
    """Describe each machine by the shares left free, their imbalance, its GPUs, and whether it is empty."""
    free = seen["free"][rows][:, CPU_RAM_GPU]
    capacity = seen["capacity"][rows][:, CPU_RAM_GPU]
    left = (free - seen["waiting"][0, CPU_RAM_GPU]) / capacity
    is_empty = free[:, 0] == capacity[:, 0]
    return np.column_stack([left, abs(left[:, 0] - left[:, 2]), capacity[:, 2] / 8, is_empty])


def linear(weights):
    return lambda seen, rows: (features(seen, rows) @ weights).argmax()


def waiting(env, choose, seed):
    """Play an episode, and return the machine-hours waited. `choose` picks among the allowed rows."""
    seen, _ = env.reset(seed=seed)
    total, terminated, truncated = 0.0, False, False
    while not (terminated or truncated):
        rows = np.flatnonzero(seen["mask"][:-1])
        seen, reward, terminated, truncated, _ = env.step(rows[choose(seen, rows)])
        total -= reward
    return total


def train(env, chance, generations, population):
    """Draw weights around a mean, and move the mean to the quarter that waits the least."""
    mean, deviation = np.zeros(FEATURE_COUNT), np.ones(FEATURE_COUNT)
    for generation in range(generations):
        candidates = chance.normal(mean, deviation, (population, FEATURE_COUNT))
        seeds = [2 * generation, 2 * generation + 1]
        costs = [sum(waiting(env, linear(weights), seed) for seed in seeds) for weights in candidates]
        elite = candidates[np.argsort(costs, kind="stable")[: population // 4]]
        mean, deviation = elite.mean(axis=0), elite.std(axis=0) + 0.1
    return mean


def evaluate(env, weights, chance, seeds):
    """Return the waiting of each policy in each episode."""
    results = {}
    for seed in seeds:
        policies = {
            "random": lambda seen, rows: chance.integers(len(rows)),
            "untrained": linear(chance.normal(size=FEATURE_COUNT)),
            "best fit": linear([-1, -1, -1, 0, 0, 0]),
            "GPU fit": lambda seen, rows: seen["free"][rows, 3].argmin(),
            "trained": linear(weights),
        }
        for name, choose in policies.items():
            results.setdefault(name, []).append(waiting(env, choose, seed))
    return {name: np.array(hours) for name, hours in results.items()}


def cell(workload_seed, scale):
    trace = f"generated:gpu,seed={workload_seed},scale={scale}"
    return gymnasium.make("fauxmaster/Replay-v2", trace=trace, until="2h", offered_load=0.623)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="seed of the training")
    chance = np.random.default_rng(parser.parse_args().seed)

    # The agent scores one machine at a time, so it can learn on a small cell and then run a large one.
    began = time.process_time()
    weights = train(cell(workload_seed=2, scale=0.6), chance, generations=10, population=24)
    print(f"trained for {time.process_time() - began:.0f} CPU seconds; weights: {weights.round(2)}")

    results = evaluate(gymnasium.make("fauxmaster/Replay-v2"), weights, chance, seeds=range(1000, 1020))
    print("machine-hours waited in 20 unseen episodes: mean ± standard error")
    for name, hours in results.items():
        line = f"{name:10} {hours.mean():6.2f} ± {hours.std(ddof=1) / len(hours) ** 0.5:.2f}"
        wins = (results["trained"] < hours - 0.01).sum()
        losses = (results["trained"] > hours + 0.01).sum()
        print(line if name == "trained" else f"{line}   the trained agent wins {wins} and loses {losses}")
