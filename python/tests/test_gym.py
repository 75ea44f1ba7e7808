"""The learning environment: gymnasium's own checks, seeds, masks, rewards and ends of episodes."""

import gc
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from support import until

import fauxmaster as fm

gymnasium = pytest.importorskip("gymnasium")

from gymnasium.utils.env_checker import check_env  # noqa: E402

from fauxmaster.gym import Observation, PackEnv, ReplayEnvV2  # noqa: E402  (needs gymnasium)

Choose = Callable[[Observation], int]

CELL = "part:20:google-2011-t0"
HOURS: dict[str, Any] = {"trace": "part:20:google-2011-4h", "until": "1h", "warm_up": "10m"}


def tightest(observation: Observation) -> int:
    """Choose the machine with the least free CPU, as a policy without memory would."""
    allowed = np.flatnonzero(observation["mask"][:-1])
    return int(allowed[observation["free"][allowed, 0].argmin()])


def episode(
    env: PackEnv | ReplayEnvV2, choose: Choose, seed: int | None = None
) -> tuple[float, dict[str, Any]]:
    """Play an episode, and return the sum of its rewards and the last info."""
    observation, _ = env.reset(seed=seed)
    total, is_over = 0.0, False
    while not is_over:
        observation, reward, terminated, truncated, info = env.step(choose(observation))
        is_over = terminated or truncated
        total += reward
    return total, info


def test_gymnasium_accepts_the_environment() -> None:
    env = gymnasium.make("fauxmaster/Pack-v1", cells=CELL, ahead=3)
    check_env(env.unwrapped)
    env.close()


def test_time_passes_in_a_replay() -> None:
    hours: list[float] = []
    events: Counter[str] = Counter()

    def reward(before: Observation, action: int, after: Observation, info: dict[str, Any]) -> float:
        hours.append(float(after["hour"][0]))
        events.update(info["events"])
        return 1.0 if info["placed"] else 0.0

    env = ReplayEnvV2(reward=reward, **HOURS)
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


def episode_thread_count():
    count = 0
    for thread in Path("/proc/self/task").iterdir():
        with suppress(OSError):
            count += (thread / "comm").read_text() == "episode\n"
    return count


@pytest.mark.parametrize("make", [lambda: PackEnv(CELL), lambda: ReplayEnvV2(**HOURS)])
def test_episodes_end_their_threads(make) -> None:
    gc.collect()
    env = make()
    for seed in range(3):
        env.reset(seed=seed)
        env.step(0)
    until(lambda: episode_thread_count() == 1)
    env.close()
    until(lambda: episode_thread_count() == 0)
    env.reset()
    del env
    until(lambda: episode_thread_count() == 0)


def test_many_at_once() -> None:
    many = gymnasium.make_vec("fauxmaster/Pack-v1", num_envs=3, vectorization_mode="sync", cells=CELL)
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


@pytest.mark.parametrize(("name", "ends"), [("Replay-v2", (False, True)), ("Pack-v1", (True, False))])
def test_only_a_replay_truncates_and_both_take_a_render_mode(name, ends):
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


def play(env, choose, seed=1):
    """Return the sums of the rewards and of what has waited, and the report."""
    seen, _ = env.reset(seed=seed)
    total, waited, info = 0.0, Counter(), {}
    while "report" not in info:
        seen, reward, _, _, info = env.step(choose(seen))
        total += reward
        waited.update(info["waited"])
    return total, waited, info["report"]


def emptiest(seen):
    return int(np.where(seen["mask"][:-1], seen["free"][:, 0], -1).argmax())


@pytest.fixture
def waves(tmp_path):
    """Return a job table in which small jobs keep a large one waiting, unless they share a machine."""
    rows = [f"{4000 * wave + job},3000,1" for wave in range(12) for job in range(4)]
    rows += [f"{4000 * wave + 40},300,8" for wave in range(12)]
    (tmp_path / "jobs.csv").write_text("\n".join(["submit,duration,cpu", *rows]))
    return tmp_path / "jobs.csv"


@pytest.mark.filterwarnings("error")
def test_a_replay_passes_the_checker_without_a_warning_on_200_machines():
    env = gymnasium.make("fauxmaster/Replay-v2")
    check_env(env.unwrapped)
    assert env.action_space.n == 201


def test_less_waiting_earns_more_and_placing_nothing_earns_the_least(waves):
    env = gymnasium.make("fauxmaster/Replay-v2", trace=waves, cluster="2:cpu=8")
    returns = []
    for choose in [tightest, emptiest, lambda seen: 2]:
        total, waited, report = play(env, choose)
        assert waited["task_hours"] == pytest.approx(
            report["metrics"]["task_hours_waited"]["value"], abs=1e-3
        )
        assert total == pytest.approx(-waited["core_hours"] / 8)
        returns.append(total)
    assert returns[0] > returns[1] > returns[2]


@pytest.mark.parametrize("load", [0.5, 1.0, 1.1, 2.0])
def test_the_spaces_hold_the_machines_of_an_offered_load(load):
    env = gymnasium.make(
        "fauxmaster/Replay-v2", start="empty", accounting="limits", offered_load=load, **HOURS
    )
    firsts = [env.reset(seed=seed)[0] for seed in range(4)]
    assert all(seen in env.observation_space for seen in firsts)
    if load == 0.5:
        assert env.action_space.n > 21
    assert all((seen["capacity"] == firsts[0]["capacity"]).all() for seen in firsts)


def test_a_replay_shows_the_type_of_each_machine(waves):
    cluster = ["1:cpu=8,gpu=1,type=V100", "2:cpu=8,gpu=2,type=A100"]
    env = gymnasium.make("fauxmaster/Replay-v2", trace=waves, cluster=cluster).unwrapped
    seen, _ = env.reset(seed=1)
    assert [env.machine_types[position] for position in seen["type"]] == ["V100", "A100", "A100"]


def test_an_agent_cannot_end_a_draining_episode_early(tmp_path):
    (tmp_path / "jobs.csv").write_text("submit,duration,cpu\n" + "0,600,4\n" * 20)
    env = gymnasium.make("fauxmaster/Replay-v2", trace=tmp_path / "jobs.csv", cluster="2:cpu=4")
    working, _, report = play(env, tightest)
    idle, _, idle_report = play(env, lambda seen: 2)
    assert idle < working < 0
    assert idle_report["end_s"] == report["end_s"] == pytest.approx(6000, abs=20)


def test_a_replay_keeps_a_given_cluster_and_warns_of_held_jobs(tmp_path):
    assert gymnasium.make("fauxmaster/Replay-v2", cluster="20:cpu=96,ram=512Gi,gpu=8").action_space.n == 21
    (tmp_path / "jobs.csv").write_text("id,submit,duration,cpu,after\na,0,600,4,\nb,0,600,4,a\n")
    with pytest.warns(UserWarning, match="starving"):
        gymnasium.make("fauxmaster/Replay-v2", trace=tmp_path / "jobs.csv", cluster="2:cpu=4")


def test_the_example_learns_to_beat_random_placement_on_another_workload(example):
    script, chance = example("train_agent"), np.random.default_rng(1)
    weights = script.train(script.cell(workload_seed=2, scale=0.3), chance, generations=2, population=12)
    results = script.evaluate(script.cell(workload_seed=1, scale=0.6), weights, chance, range(1000, 1004))
    assert results["trained"].sum() < 0.8 * results["random"].sum()
    assert results["best fit"].sum() < results["random"].sum()
