"""The learning environment: gymnasium's own checks, seeds, masks, rewards and ends of episodes."""

import threading
from collections import Counter
from collections.abc import Callable
from typing import Any

import numpy as np
import pytest

import fauxmaster as fm

gymnasium = pytest.importorskip("gymnasium")

from gymnasium.utils.env_checker import check_env  # noqa: E402

from fauxmaster.gym import Observation, PackEnv, ReplayEnv  # noqa: E402  (needs gymnasium)

Choose = Callable[[Observation], int]

CELL = "part:20:google-2011-t0"
HOURS: dict[str, Any] = {"trace": "part:20:google-2011-4h", "until": "1h", "warm_up": "10m"}


def tightest(observation: Observation) -> int:
    """Choose the machine with the least free CPU, as a policy without memory would."""
    allowed = np.flatnonzero(observation["mask"][:-1])
    return int(allowed[observation["free"][allowed, 0].argmin()])


def episode(
    env: PackEnv | ReplayEnv, choose: Choose, seed: int | None = None
) -> tuple[float, dict[str, Any]]:
    """Play an episode, and return the sum of its rewards and the last info."""
    observation, _ = env.reset(seed=seed)
    total, is_over = 0.0, False
    while not is_over:
        observation, reward, is_over, truncated, info = env.step(choose(observation))
        assert not truncated
        total += reward
    return total, info


def test_gymnasium_accepts_the_environment() -> None:
    env = gymnasium.make("fauxmaster/Pack-v0", cells=CELL, ahead=3)
    check_env(env.unwrapped)
    env.close()


def test_gymnasium_accepts_the_environment_of_a_replay() -> None:
    env = gymnasium.make("fauxmaster/Replay-v0", ahead=3, **HOURS)
    check_env(env.unwrapped)
    env.close()


def test_time_passes_in_a_replay() -> None:
    hours: list[float] = []
    events: Counter[str] = Counter()

    def reward(before: Observation, action: int, after: Observation, info: dict[str, Any]) -> float:
        hours.append(float(after["hour"][0]))
        events.update(info.get("events", {}))
        return 1.0 if info["placed"] else 0.0

    env = ReplayEnv(reward=reward, **HOURS)
    total, info = episode(env, tightest, seed=1)
    bands = info["report"]["bands"]
    assert total >= sum(band["placed"] for band in bands) > 10
    assert hours == sorted(hours) and 600 / 3600 <= hours[0] < hours[-1] <= 1
    assert min(events[kind] for kind in ("submit", "schedule", "finish")) > 0
    reports = [episode(env, tightest, seed)[1]["report"] for seed in (1, 1, 2)]
    assert reports[0] == reports[1] == info["report"] != reports[2]


def test_an_episode_is_the_packing_by_the_same_choices() -> None:
    env = PackEnv(CELL)

    @fm.plan(batch=1)
    def same(queue: fm.Queue, machines: fm.Machines) -> list[int]:
        allowed = np.flatnonzero(machines.fits[0])
        free = machines.free_cpu.astype("float32")
        return [int(allowed[free[allowed].argmin()]) if len(allowed) else -1]

    total, info = episode(env, tightest, seed=3)
    packing = fm.pack(fm.load(CELL), same)
    assert total == packing.report["placed_count"] > 0
    assert info["report"]["assignment_hash"] == packing.report["assignment_hash"]


def test_a_seed_decides_everything() -> None:
    def played(seed: int) -> list[tuple[float, str]]:
        env = PackEnv([CELL, "part:20,seed=1:google-2011-t0"])
        chance = np.random.default_rng(5)
        runs = [episode(env, lambda seen: chance.choice(np.flatnonzero(seen["mask"])), seed)]
        runs.append(episode(env, tightest))
        return [(total, info["report"]["assignment_hash"]) for total, info in runs]

    assert played(1) == played(1) != played(2)


def test_a_task_waits_when_told_to_and_when_its_machine_is_not_allowed() -> None:
    env = PackEnv(CELL, ahead=1)
    first, _ = env.reset(seed=1)
    assert first["mask"].all() and first["waiting"].shape == (2, 4)
    second, reward, *_ = env.step(20)
    assert reward == 0 and (second["free"] == first["free"]).all()
    assert (second["waiting"][0] == first["waiting"][1]).all()
    seen, is_over = second, False
    while not is_over and seen["mask"].all():
        seen, _, is_over, _, info = env.step(0)
        assert info["placed"]
    full = int(np.flatnonzero(seen["mask"] == 0)[0])
    after, reward, _, _, info = env.step(full)
    assert reward == 0 and not info["placed"] and (after["free"] == seen["free"]).all()


def test_the_author_writes_the_reward() -> None:
    def cpu(before: Observation, action: int, after: Observation, info: dict[str, Any]) -> float:
        return float(before["free"][:, 0].sum() - after["free"][:, 0].sum())

    env = PackEnv(CELL, reward=cpu)
    total, info = episode(env, tightest, seed=1)
    machines = fm.load(CELL).machines["cpu"].to_numpy().sum()
    assert total / machines == pytest.approx(info["report"]["allocation"]["cpu"], abs=1e-4)


def test_episodes_end_their_threads() -> None:
    before = threading.active_count()
    env = PackEnv(CELL)
    for seed in range(3):
        env.reset(seed=seed)
        env.step(0)
    assert threading.active_count() == before + 1
    env.close()
    assert threading.active_count() == before
    env.reset()
    del env
    assert threading.active_count() == before


def test_many_at_once() -> None:
    many = gymnasium.make_vec("fauxmaster/Pack-v0", num_envs=3, vectorization_mode="sync", cells=CELL)
    seen, _ = many.reset(seed=[1, 1, 2])
    assert seen["free"].shape == (3, 20, 4)
    for _ in range(30):
        each = [{name: of[at] for name, of in seen.items()} for at in range(3)]
        seen, rewards, *_ = many.step([tightest(one) for one in each])
    assert (seen["free"][0] == seen["free"][1]).all() and rewards[0] == rewards[1]
    many.close()


def test_wrong_cells_are_named() -> None:
    with pytest.raises(ValueError, match=r"equally many machines.*\[10, 20\]"):
        PackEnv([CELL, "part:10:google-2011-t0"])
    with pytest.raises(RuntimeError, match="reset"):
        PackEnv(CELL).step(0)


@pytest.mark.parametrize(
    ("name", "ends"), [("Replay-v0", (True, False)), ("Replay-v1", (False, True)), ("Pack-v1", (True, False))]
)
def test_only_v1_truncates_and_all_take_a_render_mode(name, ends):
    options = (
        {"cells": "part:10:google-2011-t0"}
        if "Pack" in name
        else {"trace": "part:20:google-2011-4h", "until": "20m", "warm_up": "0s"}
    )
    with pytest.raises(TypeError, match="nothing is rendered"), pytest.warns(UserWarning):
        gymnasium.make(f"fauxmaster/{name}", render_mode="rgb_array", **options)
    env = gymnasium.make(f"fauxmaster/{name}", render_mode=None, **options)
    env.reset(seed=1)
    while not any(found := env.step(env.unwrapped.action_masks().argmax())[2:4]):
        pass
    assert found == ends and env.unwrapped.action_masks().sum() == 1
