"""Cells as environments for reinforcement learning, in gymnasium's form.

An agent chooses a machine for one task at a time. `PackEnv` offers all tasks of a snapshot, and
`ReplayEnvV2` offers tasks as they arrive. Like any other policy, the agent sees where a task may run, and a
placement that does not fit is refused. To train an agent, start with `ReplayEnvV2`, whose reward depends on
the placements.

    import fauxmaster.gym
    env = fauxmaster.gym.PackEnv("part:200:google-2011-t0")
    observation, info = env.reset(seed=1)
    while True:
        action = env.action_space.sample(env.action_masks().astype("int8"))
        observation, reward, terminated, truncated, info = env.step(action)
        if terminated or truncated:
            break

For parallel environments, use Gymnasium's own function. For example,
`gymnasium.make_vec("fauxmaster/Pack-v1", 8, "async", cells="part:200:google-2011-t0")` runs eight
environments in separate processes.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np

import fauxmaster as fm

from . import _native
from ._options import written
from ._reads import announce_native_read
from ._traces import named
from ._warnings import warn

try:
    import gymnasium
except ImportError as error:
    raise ImportError("fauxmaster.gym needs gymnasium: pip install gymnasium") from error

__all__ = ["Observation", "PackEnv", "ReplayEnvV2", "Reward", "less_waiting", "placed"]

Observation = dict[str, np.ndarray]
"""What an agent sees; `PackEnv` and `ReplayEnvV2` describe the keys."""

Reward = Callable[[Observation, int, Observation, dict[str, Any]], float]
"""Called as `reward(before, action, after, info)` once the action has been carried out."""


def placed(before: Observation, action: int, after: Observation, info: dict[str, Any]) -> float:
    """Return 1 if the task got a machine, else 0. The sum is the number of tasks that run."""
    return float(info["placed"])


def less_waiting(before: Observation, action: int, after: Observation, info: dict[str, Any]) -> float:
    """Return minus the machine-hours that all tasks have waited since the last step of `ReplayEnvV2`."""
    return 0.0 - float(info["waited"]["machine_hours"])


# The version of an environment fixes its task, so this states each setting that has a say in it.
_BUSY_CELL: dict[str, Any] = {
    "trace": "generated:gpu,scale=2.6",
    "until": "2h",
    "offered_load": 0.623,
    "queue": "round-robin",
    "pass_every": "1s",
    "after_eviction": "continue",
    "average_until": "end",
    "spread_services": False,
}
"""The default of `ReplayEnvV2`. At this load, it has 200 machines, and placement decides what waits."""

_AMOUNT_MAX = 1e9
"""More cores, GiB and devices than any machine has."""


_HOURS_MAX = 1e5
"""More than any trace has."""


class _Env(gymnasium.Env):
    """An environment in which an agent gives tasks their machines."""

    metadata = {"render_modes": []}  # noqa: RUF012  (gymnasium wants it so)

    def __init__(
        self, machine_count: int, reward: Reward, ahead: int, **spaces: gymnasium.Space[Any]
    ) -> None:
        if ahead < 0:
            raise ValueError(f"ahead is {ahead!r}, but it is a number of tasks")
        self._machine_count, self._reward, self._ahead = machine_count, reward, ahead
        self._run: _native.Episode | None = None
        self._seen: Observation | None = None
        self._mask: np.ndarray | None = None
        self.action_space = gymnasium.spaces.Discrete(machine_count + 1)
        self.observation_space = gymnasium.spaces.Dict(
            {
                "free": _amounts(machine_count),
                "capacity": _amounts(machine_count),
                "waiting": _amounts(1 + ahead),
                "mask": gymnasium.spaces.MultiBinary(machine_count + 1),
                **spaces,
            }
        )

    def _episode(self, seed: int) -> _native.Episode:
        """Begin an episode. Its thread ends when the episode is thrown away."""
        raise NotImplementedError

    def _complete(self, step: _native.Step, seen: Observation, info: dict[str, Any]) -> None:
        """Add what only this kind of environment has to an observation and its info."""

    def _is_truncated(self, report: dict[str, Any]) -> bool:
        """Return whether an episode has ended only because its time is over."""
        return False

    def reset(
        self, *, seed: int | None = None, options: dict[str, Any] | None = None
    ) -> tuple[Observation, dict[str, Any]]:
        """Begin an episode. Without a seed, each episode is different."""
        super().reset(seed=seed)
        self.close()
        announce_native_read()
        self._run = self._episode(int(self.np_random.integers(1 << 31)))
        first = self._run.next()
        if first.observation is None:
            raise ValueError("no task ever fits on any machine: there is nothing to decide")
        self._seen = first.observation
        info: dict[str, Any] = {}
        self._complete(first, self._seen, info)
        self._mask = self._seen["mask"]
        return self._seen, info

    def step(self, action: int) -> tuple[Observation, float, bool, bool, dict[str, Any]]:
        """Carry out an action: a machine's index, or the machine count to let the task wait.

        A machine outside of the mask is refused, and the task waits too. `info` has `placed`, whether the
        task got its machine, and at the end `report`, the metrics of the whole run.
        """
        if self._run is None or self._seen is None:
            raise RuntimeError("call reset() first: there is no episode, or it is over")
        before, action = self._seen, int(action)
        is_placed = 0 <= action < self._machine_count and bool(before["mask"][action])
        self._seen = None  # after an error there is nothing to go on with
        row = action if is_placed else None
        step = self._run.answer(row)
        info: dict[str, Any] = {"placed": is_placed}
        after = self._seen = step.observation
        if after is None:
            after = _last(before, row)
            info["report"] = json.loads(str(step.report))
            self.close()
        self._complete(step, after, info)

        is_over = "report" in info
        is_cut = is_over and self._is_truncated(info["report"])
        self._mask = after["mask"]
        return after, float(self._reward(before, action, after, info)), is_over and not is_cut, is_cut, info

    def action_masks(self) -> np.ndarray:
        """Return the mask of the last observation, under the name that `sb3-contrib` looks for."""
        if self._mask is None:
            raise RuntimeError("call reset() first: there is no episode")
        return self._mask.astype(bool)

    def close(self) -> None:
        """End the episode. Another one may follow."""
        self._run = self._seen = None


class PackEnv(_Env):
    """Packs a cell from empty machines; an episode ends when every task has had its turn.

    Tasks come by priority and submission. A task that fits nowhere is not offered to the agent.

    Arguments:
        cells: A cell or the name of one, or several with equally many machines: each episode draws one.
            `part:200,seed=S:google-2011-t0` is a small one with the mix of tasks of a real cell.
        reward: Called as `reward(before, action, after, info)`.
        ahead: Number of tasks that the agent sees behind the one that it places.
        render_mode: Passed on by `gymnasium.make`. Nothing is rendered, so it has to be `None`.
        options: Keywords of `fauxmaster.pack`, such as `accounting` and `machines`.

    An observation has these arrays, with a column each for CPU in cores, RAM and disk in GiB, and GPUs:
        free: What is free on each machine.
        capacity: The total resources of each machine.
        waiting: The requests of the current task and the tasks behind it, padded with zeros.
        mask: 1 for each action that is allowed now. The last action, waiting, is always allowed.

    """

    def __init__(
        self,
        cells: str | fm.Cell | Sequence[str | fm.Cell] = "part:200:google-2011-t0",
        *,
        reward: Reward = placed,
        ahead: int = 15,
        render_mode: str | None = None,
        **options: Any,
    ) -> None:
        _refuse_rendering(render_mode)
        cells = [cells] if isinstance(cells, (str, fm.Cell)) else cells
        self._cells = [fm.load(cell) if isinstance(cell, str) else cell for cell in cells]
        counts = {len(cell.machines) for cell in self._cells}
        if len(counts) != 1:
            raise ValueError(f"the cells need equally many machines, but have {sorted(counts)}")
        self._options = options
        super().__init__(options.get("machines") or counts.pop(), reward, ahead)

    def _episode(self, seed: int) -> _native.Episode:
        cell = self._cells[seed % len(self._cells)]
        options = written(seed=seed, **self._options)
        return _native.Episode.of_packing(cell._native, options, self._machine_count, self._ahead)


class ReplayEnvV2(_Env):
    """`Replay-v2`: places the tasks of a replay while time passes, and less waiting earns more.

    Each episode resamples the trace's jobs, keeping the number of arrivals. A waiting task is offered again
    whenever room may have become free. An episode ends with the recording, and is `truncated` if tasks are
    left by then.

    The return of an episode is minus the machine-hours that tasks have waited after the warm-up, whether or
    not they ever start. A task counts as its share of an average machine, averaged over those of CPU, RAM and
    GPUs that the cell has. All episodes have the same machines, also at an `offered_load`. Where a replay
    would drain, as that of a job table does, episodes end at the time at which best fit has run all jobs.

    Arguments:
        trace: As in `fauxmaster.replay`. The default is two hours of synthetic GPU jobs on 200 machines.
        reward: Called as `reward(before, action, after, info)`.
        ahead: Number of tasks that the agent sees behind the one that it places.
        render_mode: Passed on by `gymnasium.make`. Nothing is rendered, so it has to be `None`.
        options: Keywords of `fauxmaster.replay`, such as `cluster`, `until` and `offered_load`.

    An observation has the arrays of `PackEnv`, and two more. `hour` is the time on the trace's clock. `type`
    is the position of each machine's type, such as its GPU model, in the list `machine_types`.

    `info["waited"]` has the `machine_hours`, `task_hours`, `core_hours`, `gib_hours` and `gpu_hours` that
    tasks have waited since the last step. `info["events"]` counts what has happened to tasks in that time, by
    the values of `fauxmaster.Events.kind`, such as "evict".

    """

    def __init__(
        self,
        trace: Any = None,
        *,
        reward: Reward = less_waiting,
        ahead: int = 15,
        render_mode: str | None = None,
        **options: Any,
    ) -> None:
        _refuse_rendering(render_mode)
        if "policy" in options:
            raise TypeError("the agent takes the place of the policy, so there is no option policy")
        if options.get("scale") or options.get("auto_limits"):
            raise ValueError("scale and auto_limits take two replays, and an episode is one")
        if trace is None:
            # The default load would resize the user's cluster.
            options = _BUSY_CELL | ({"offered_load": None} if "cluster" in options else {}) | options
        else:
            options["trace"] = named(trace, columns=options.pop("columns", None))
        arguments = written(**options)
        announce_native_read()
        self._replays = _native.Replays(arguments)
        if self._replays.has_dependencies and reward is less_waiting:
            warn(
                "a job that is held for another job does not count as waiting, so an agent can earn more by "
                "starving the first job: pass a reward of your own"
            )

        self.machine_types: list[str] = self._replays.machine_types
        machine_count = self._replays.machine_count
        self._types = np.zeros(machine_count, np.int64)
        self._waited_before_first_step: dict[str, float] = {}
        self._machines_per_unit = [0.0] * 3
        hour = gymnasium.spaces.Box(0, _HOURS_MAX, (1,), np.float32)
        types = gymnasium.spaces.MultiDiscrete([len(self.machine_types)] * machine_count)
        super().__init__(machine_count, reward, ahead, hour=hour, type=types)

    def _episode(self, seed: int) -> _native.Episode:
        return self._replays.begin(seed, self._ahead)

    def _is_truncated(self, report: dict[str, Any]) -> bool:
        return any(report["tasks"][state] for state in ("running", "waiting"))

    def _complete(self, step: _native.Step, seen: Observation, info: dict[str, Any]) -> None:
        if names := step.machine_types:
            # This is the first observation, which has no reward.
            self._types[: len(names)] = [self.machine_types.index(name) for name in names]
            self._waited_before_first_step = step.waited
            self._machines_per_unit = _machines_per_unit(seen["capacity"])
        else:
            waited = info["waited"] = step.waited
            while self._waited_before_first_step:
                unit, hours = self._waited_before_first_step.popitem()
                waited[unit] += hours
            per_core, per_gib, per_gpu = self._machines_per_unit
            waited["machine_hours"] = (
                per_core * waited["core_hours"]
                + per_gib * waited["gib_hours"]
                + per_gpu * waited["gpu_hours"]
            )
        seen["type"] = self._types.copy()
        info["events"] = step.events


def _machines_per_unit(capacity: np.ndarray) -> list[float]:
    """Return the share of an average machine for which a core, a GiB of RAM and a GPU each count."""
    cpu, ram, _, gpu = capacity[capacity.any(axis=1)].mean(axis=0, dtype=float).tolist()
    resource_count = sum(amount > 0 for amount in (cpu, ram, gpu))
    return [1 / (amount * resource_count) if amount else 0.0 for amount in (cpu, ram, gpu)]


def _refuse_rendering(render_mode: str | None) -> None:
    # Stable-Baselines3 asks for images, and tries again without them after a TypeError.
    if render_mode is not None:
        raise TypeError(f"render_mode is {render_mode!r}, but nothing is rendered")


def _amounts(rows: int) -> gymnasium.spaces.Box:
    """Return the space of amounts of the four resources."""
    # Recorded machines may be overcommitted: then less than nothing is free.
    return gymnasium.spaces.Box(-_AMOUNT_MAX, _AMOUNT_MAX, (rows, 4), np.float32)


def _last(before: Observation, row: int | None) -> Observation:
    """Return the observation at the end of an episode, when nobody asks any more."""
    last = {name: array.copy() for name, array in before.items()}
    if row is not None:
        last["free"][row] -= before["waiting"][0]
    last["waiting"][:] = 0
    last["mask"][:-1] = 0
    return last


gymnasium.register("fauxmaster/Pack-v1", entry_point="fauxmaster.gym:PackEnv")
gymnasium.register("fauxmaster/Replay-v2", entry_point="fauxmaster.gym:ReplayEnvV2")
