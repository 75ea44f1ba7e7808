"""Cells as environments for reinforcement learning, in gymnasium's form.

An agent chooses a machine for one task at a time. `PackEnv` offers all tasks of a snapshot, and `ReplayEnv`
offers tasks as they arrive. Like any other policy, the agent sees where a task may run, and a placement that
does not fit is refused.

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

import queue
import threading
import weakref
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np

import fauxmaster as fm

from ._replay import Recording

try:
    import gymnasium
except ImportError as error:
    raise ImportError("fauxmaster.gym needs gymnasium: pip install gymnasium") from error

__all__ = ["Observation", "PackEnv", "ReplayEnv", "Reward", "placed"]

Observation = dict[str, np.ndarray]
"""What an agent sees; `PackEnv` and `ReplayEnv` describe the keys."""

Reward = Callable[[Observation, int, Observation, dict[str, Any]], float]
"""Called as `reward(before, action, after, info)` once the action has been carried out."""


def placed(before: Observation, action: int, after: Observation, info: dict[str, Any]) -> float:
    """Return 1 if the task got a machine, else 0. The sum is the number of tasks that run."""
    return float(info["placed"])


_AMOUNT_MAX = 1e9
"""More cores, GiB and devices than any machine has."""


_HOURS_MAX = 1e5
"""More than any trace has."""


class _Env(gymnasium.Env):
    """An environment in which an agent gives tasks their machines."""

    metadata = {"render_modes": []}  # noqa: RUF012  (gymnasium wants it so)
    _truncates = False

    def __init__(
        self, machine_count: int, reward: Reward, ahead: int, **spaces: gymnasium.Space[Any]
    ) -> None:
        self._machine_count, self._reward, self._ahead = machine_count, reward, ahead
        self._run: _Run | None = None
        self._stop: Callable[[], Any] = lambda: None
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

    def _episode(self, seed: int) -> _Run:
        """Begin an episode. It must not keep the environment alive."""
        raise NotImplementedError

    def reset(
        self, *, seed: int | None = None, options: dict[str, Any] | None = None
    ) -> tuple[Observation, dict[str, Any]]:
        """Begin an episode. Without a seed, each episode is different."""
        super().reset(seed=seed)
        self.close()
        self._run = self._episode(int(self.np_random.integers(1 << 31)))
        # An environment that is thrown away ends its thread too.
        self._stop = weakref.finalize(self, self._run.stop)
        question = self._run.next()
        if isinstance(question, _End):
            raise ValueError("no task ever fits on any machine: there is nothing to decide")
        self._seen, info = question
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
        answer = self._run.next(action if is_placed else -1)
        if isinstance(answer, _End):
            after, info = _last(before, action if is_placed else None), {"report": answer.result.report}
            self.close()
        else:
            after, info = answer
            self._seen = after
        info["placed"] = is_placed
        is_over = "report" in info
        is_cut = (
            is_over and self._truncates and any(info["report"]["tasks"][it] for it in ("running", "waiting"))
        )
        self._mask = after["mask"]
        return after, float(self._reward(before, action, after, info)), is_over and not is_cut, is_cut, info

    def action_masks(self) -> np.ndarray:
        """Return the mask of the last observation, under the name that `sb3-contrib` looks for."""
        if self._mask is None:
            raise RuntimeError("call reset() first: there is no episode")
        return self._mask.astype(bool)

    def close(self) -> None:
        """End the episode. Another one may follow."""
        self._stop()
        self._run = self._seen = None


class PackEnv(_Env):
    """Packs a cell from empty machines; an episode ends when every task has had its turn.

    Tasks come in the order of Borg's queue. A task that fits nowhere is not offered to the agent.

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

    def _episode(self, seed: int) -> _Run:
        cell, options = self._cells[seed % len(self._cells)], self._options
        return _Run(
            lambda policy: fm.pack(cell, policy, seed=seed, **options), self._machine_count, self._ahead
        )


class ReplayEnv(_Env):
    """Places the tasks of a replay while time passes; an episode ends with the recording.

    Each episode resamples the trace's jobs, keeping the number of arrivals. A waiting task is offered again
    whenever room may have become free.

    Arguments:
        trace: As in `fauxmaster.replay`. `part:200:google-2011-4h` is a small one; another
            `part:200,seed=S:...` has other machines.
        reward: Called as `reward(before, action, after, info)`.
        ahead: Number of tasks that the agent sees behind the one that it places.
        render_mode: Passed on by `gymnasium.make`. Nothing is rendered, so it has to be `None`.
        truncates: Whether an end with tasks left is `truncated` and not `terminated`, as in `Replay-v1`.
        options: Keywords of `fauxmaster.replay`, such as `until`, `load` and `machines_fail`.

    An observation has the arrays of `PackEnv`, and `hour`, the time on the trace's clock. `info["events"]`
    counts what has happened to tasks since the last decision, by the values of `fauxmaster.Events.kind`, such
    as "evict". After the last decision, `info["report"]` has the sums instead.

    """

    def __init__(
        self,
        trace: str = "part:200:google-2011-4h",
        *,
        reward: Reward = placed,
        ahead: int = 15,
        render_mode: str | None = None,
        truncates: bool = False,
        **options: Any,
    ) -> None:
        _refuse_rendering(render_mode)
        self._recording = Recording(trace, **options)
        self._truncates = truncates
        hour = gymnasium.spaces.Box(0, _HOURS_MAX, (1,), np.float32)
        super().__init__(self._recording.machine_count, reward, ahead, hour=hour)

    def _episode(self, seed: int) -> _Run:
        recording = self._recording
        return _Run(
            lambda policy: recording.replay(policy, seed), self._machine_count, self._ahead, has_time=True
        )


def _refuse_rendering(render_mode: str | None) -> None:
    # Stable-Baselines3 asks for images, and tries again without them after a TypeError.
    if render_mode is not None:
        raise TypeError(f"render_mode is {render_mode!r}, but nothing is rendered")


def _amounts(rows: int) -> gymnasium.spaces.Box:
    """Return the space of amounts of the four resources."""
    # Recorded machines may be overcommitted: then less than nothing is free.
    return gymnasium.spaces.Box(-_AMOUNT_MAX, _AMOUNT_MAX, (rows, 4), np.float32)


class _End:
    """The end of an episode, with its result."""

    def __init__(self, result: Any) -> None:
        self.result = result


class _Stopped(Exception):  # noqa: N818  (not an error)
    """Raised in the policy to end an episode early."""


class _Run:
    """An episode in a thread of its own, which waits at each question for an answer."""

    def __init__(
        self,
        begin: Callable[[Any], Any],
        machine_count: int,
        ahead: int,
        has_time: bool = False,
    ) -> None:
        self._questions: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._answers: queue.SimpleQueue[int | None] = queue.SimpleQueue()
        self._machine_count, self._ahead, self._has_time = machine_count, ahead, has_time
        self._events: Counter[str] = Counter()
        self._thread = threading.Thread(target=self._work, args=(begin,), daemon=True)
        self._thread.start()

    def next(self, answer: int | None = None) -> Any:
        """Answer the last question, if there was one, and return the next one or the end."""
        if answer is not None:
            self._answers.put(answer)
        question = self._questions.get()
        if isinstance(question, BaseException):
            raise question
        return question

    def stop(self) -> None:
        """End the thread, whether or not the episode is over."""
        self._answers.put(None)
        self._thread.join()

    def _work(self, begin: Callable[[Any], Any]) -> None:
        mark = fm.plan(batch=1, ahead=self._ahead)

        def agent(tasks: fm.Queue, machines: fm.Machines) -> list[int]:
            return [self._decide(tasks, machines, None)]

        def agent_in_time(tasks: fm.Queue, machines: fm.Machines, now: fm.Now) -> list[int]:
            return [self._decide(tasks, machines, now)]

        # An agent that lets a task wait is asked again when room becomes free, and not every second.
        vars(agent_in_time)["_retries"] = False
        try:
            self._questions.put(_End(begin(mark(agent_in_time if self._has_time else agent))))
        except _Stopped:
            pass
        except BaseException as error:  # goes on in the thread that waits for the question
            self._questions.put(error)

    def _decide(self, tasks: fm.Queue, machines: fm.Machines, now: fm.Now | None) -> int:
        if now is not None:
            self._events.update(now.events.kind.tolist())
        fits = machines.fits[0]
        if not fits.any():
            return -1
        seen, info = self._observation(tasks, machines, fits), dict[str, Any]()
        if now is not None:
            seen["hour"] = np.array([now.seconds / 3600], np.float32)
            info["events"], self._events = self._events, Counter()
        self._questions.put((seen, info))
        row = self._answers.get()
        if row is None:
            raise _Stopped
        return row if row < 0 else int(np.searchsorted(machines.row, row))

    def _observation(self, tasks: fm.Queue, machines: fm.Machines, fits: np.ndarray) -> Observation:
        seen: Observation = {
            "free": np.zeros((self._machine_count, 4), np.float32),
            "capacity": np.zeros((self._machine_count, 4), np.float32),
            "waiting": np.zeros((1 + self._ahead, 4), np.float32),
            "mask": np.zeros(self._machine_count + 1, np.int8),
        }
        rows = machines.row
        free = (machines.free_cpu, machines.free_ram, machines.free_disk, machines.free_gpu)
        capacity = (machines.cpu, machines.ram, machines.disk, machines.gpu)
        for column in range(4):
            seen["free"][rows, column] = free[column]
            seen["capacity"][rows, column] = capacity[column]
        for column, asked in enumerate((tasks.cpu, tasks.ram, tasks.disk, tasks.gpu)):
            seen["waiting"][: len(tasks), column] = asked
        seen["mask"][rows] = fits
        seen["mask"][-1] = 1
        return seen


def _last(before: Observation, row: int | None) -> Observation:
    """Return the observation at the end of an episode, when nobody asks any more."""
    free = before["free"].copy()
    if row is not None:
        free[row] -= before["waiting"][0]
    mask = np.zeros_like(before["mask"])
    mask[-1] = 1
    return {**before, "free": free, "waiting": np.zeros_like(before["waiting"]), "mask": mask}


gymnasium.register("fauxmaster/Pack-v0", entry_point="fauxmaster.gym:PackEnv")
gymnasium.register("fauxmaster/Replay-v0", entry_point="fauxmaster.gym:ReplayEnv")
gymnasium.register("fauxmaster/Pack-v1", entry_point="fauxmaster.gym:PackEnv")
gymnasium.register("fauxmaster/Replay-v1", entry_point="fauxmaster.gym:ReplayEnv", kwargs={"truncates": True})
