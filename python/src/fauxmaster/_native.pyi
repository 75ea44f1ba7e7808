"""Types of the native part. Its docstrings are in the Rust code, where `help()` finds them."""

from collections.abc import Callable
from typing import Any, TypeAlias, final

import numpy as np
import numpy.typing as npt

from ._policy import Policy

_Floats: TypeAlias = npt.NDArray[np.float64]
_Ints: TypeAlias = npt.NDArray[np.int64]
_Names: TypeAlias = npt.NDArray[np.str_]
_Show: TypeAlias = Callable[[int, int], None] | None

DEFAULT_POLICY: str

@final
class Machines:
    """The candidate machines, as read-only columns with one value per machine."""

    @property
    def free_cpu(self) -> _Floats:
        """Free CPU in cores."""
    @property
    def price(self) -> _Floats:
        """Price per hour; 0 if the machine has no price."""
    @property
    def idle_watts(self) -> _Floats:
        """Power draw when idle, in watts; 0 if it is not stated."""
    @property
    def peak_watts(self) -> _Floats:
        """Power draw at full load, in watts."""
    @property
    def free_ram(self) -> _Floats:
        """Free RAM in GiB."""
    @property
    def free_disk(self) -> _Floats:
        """Free disk in GiB; 0 if the trace does not state it."""
    @property
    def free_gpu(self) -> _Floats:
        """Number of free GPUs, including free fractions of shared devices."""
    @property
    def cpu(self) -> _Floats:
        """CPU capacity in cores."""
    @property
    def ram(self) -> _Floats:
        """RAM capacity in GiB; 0 if the trace does not state it."""
    @property
    def disk(self) -> _Floats:
        """Disk capacity in GiB; 0 if the trace does not state it."""
    @property
    def gpu(self) -> _Floats:
        """Number of GPU devices."""
    @property
    def free_cpu_share(self) -> _Floats:
        """Free CPU as a fraction of capacity; 0 if the capacity is 0."""
    @property
    def free_ram_share(self) -> _Floats:
        """Free RAM as a fraction of capacity; 0 if the capacity is 0."""
    @property
    def free_disk_share(self) -> _Floats:
        """Free disk as a fraction of capacity; 0 if the capacity is 0."""
    @property
    def free_gpu_share(self) -> _Floats:
        """Free GPUs as a fraction of capacity; 0 if the capacity is 0."""
    @property
    def left_cpu_share(self) -> _Floats:
        """The value of `free_cpu_share` after placing the task."""
    @property
    def left_ram_share(self) -> _Floats:
        """The value of `free_ram_share` after placing the task."""
    @property
    def left_disk_share(self) -> _Floats:
        """The value of `free_disk_share` after placing the task."""
    @property
    def left_gpu_share(self) -> _Floats:
        """The value of `free_gpu_share` after placing the task."""
    @property
    def device_free(self) -> _Floats:
        """Free share of each GPU device, with one row per machine and 16 columns."""
    @property
    def tasks(self) -> _Floats:
        """Number of tasks on the machine."""
    @property
    def tasks_of_job(self) -> _Ints:
        """Number of tasks on the machine that belong to the job being placed."""
    @property
    def rack(self) -> _Ints:
        """Index of the rack, or -1."""
    @property
    def power(self) -> _Ints:
        """Index of the power domain, or -1."""
    @property
    def row(self) -> _Ints:
        """Index of the machine."""
    @property
    def fits(self) -> npt.NDArray[np.bool_]:
        """Whether each queued task (row) fits on each machine (column)."""
    def node_label(self, key: str, default: str = "") -> _Names:
        """Return the value of a Kubernetes node's label for each machine."""
    def __len__(self) -> int: ...

@final
class Task:
    """A task to be placed."""

    @property
    def cpu(self) -> float:
        """CPU in cores."""
    @property
    def ram(self) -> float:
        """RAM in GiB."""
    @property
    def disk(self) -> float:
        """Disk in GiB."""
    @property
    def gpu(self) -> float:
        """Total GPU request, in devices: 0.5 is half of one GPU."""
    @property
    def gpu_devices(self) -> int:
        """Number of GPU devices."""
    @property
    def job(self) -> str:
        """Name of the job."""
    @property
    def index(self) -> int:
        """Index of the task within its job."""
    @property
    def user(self) -> str:
        """Name of the user."""
    @property
    def priority(self) -> int:
        """Priority, 0 to 450."""
    @property
    def band(self) -> str:
        """Priority band."""
    @property
    def tasks_in_job(self) -> int:
        """Number of tasks in the job."""
    @property
    def different_machines(self) -> bool:
        """Whether each machine may run at most one task of the job."""
    def pod_label(self, key: str, default: str = "") -> str:
        """Return the value of a Kubernetes pod's label."""

@final
class Queue:
    """The tasks to be placed, as read-only columns with one value per task."""

    @property
    def cpu(self) -> _Floats:
        """CPU in cores."""
    @property
    def ram(self) -> _Floats:
        """RAM in GiB."""
    @property
    def disk(self) -> _Floats:
        """Disk in GiB."""
    @property
    def gpu(self) -> _Floats:
        """Total GPU request, in devices: 0.5 is half of one GPU."""
    @property
    def gpu_devices(self) -> _Ints:
        """Number of GPU devices."""
    @property
    def job(self) -> _Names:
        """Name of the job."""
    @property
    def index(self) -> _Ints:
        """Index of the task within its job."""
    @property
    def user(self) -> _Names:
        """Name of the user."""
    @property
    def priority(self) -> _Ints:
        """Priority, 0 to 450."""
    @property
    def band(self) -> _Names:
        """Priority band."""
    @property
    def tasks_in_job(self) -> _Ints:
        """Number of tasks in the job."""
    @property
    def different_machines(self) -> npt.NDArray[np.bool_]:
        """Whether each machine may run at most one task of the job."""
    def pod_label(self, key: str, default: str = "") -> _Names:
        """Return the value of a Kubernetes pod's label for each task."""
    def __len__(self) -> int: ...
    def __getitem__(self, position: int) -> Task: ...

@final
class Events:
    """Task events, oldest first, as read-only columns with one value per event."""

    @property
    def seconds(self) -> _Floats:
        """Simulated time in seconds, on the trace's clock."""
    @property
    def kind(self) -> _Names:
        """What happened, such as `submit`, `schedule`, `evict`, `fail`, `finish` or `kill`."""
    @property
    def job(self) -> _Names:
        """Name of the task's job."""
    @property
    def index(self) -> _Ints:
        """Index of the task within its job."""
    @property
    def row(self) -> _Ints:
        """Index of the machine, or -1."""
    def __len__(self) -> int: ...

@final
class Now:
    """The current time and recent events of a replay, as passed to a policy function."""

    @property
    def seconds(self) -> float:
        """Simulated time in seconds, on the trace's clock."""
    @property
    def events(self) -> Events:
        """Task events since the function was last called."""

@final
class Lens:
    def now(self) -> float: ...
    def ids(self, running: bool) -> np.ndarray: ...
    def counts(self) -> tuple[int, int]: ...
    def column(self, table: str, name: str, ids: np.ndarray) -> np.ndarray: ...
    def pod_label(self, ids: np.ndarray, key: str, default: str) -> np.ndarray: ...
    def node_label(self, rows: list[int], key: str, default: str) -> np.ndarray: ...
    def extra_names(self) -> list[str]: ...
    def extra(self, name: str, ids: np.ndarray) -> np.ndarray | None: ...
    def hourly_peaks(self, ids: np.ndarray) -> np.ndarray: ...
    def usage(self, ids: np.ndarray, of_ram: bool, count: int) -> np.ndarray: ...
    def speeds(self, ids: np.ndarray, task_counts: np.ndarray, rows: np.ndarray, span: int) -> np.ndarray: ...
    def carbon(self, seconds: list[float]) -> list[float]: ...
    def size(self, job: int) -> int: ...
    def start(self, job: int) -> bool: ...
    def protect(self, job: int) -> None: ...
    def reserve(self, job: int) -> float | None: ...
    def block(self) -> None: ...
    def wake_at(self, ms: int) -> None: ...

@final
class Cell:
    source: str
    notes: list[str]
    counts: tuple[int, int, int, int]
    def machines(self) -> dict[str, list[Any]]: ...
    def tasks(self) -> dict[str, list[Any]]: ...

@final
class Recording:
    def places(self) -> list[tuple[str, str, int, int]]: ...

@final
class Step:
    observation: dict[str, np.ndarray] | None
    report: str | None
    machine_types: list[str] | None
    events: dict[str, int]
    waited: dict[str, float]

@final
class Episode:
    @staticmethod
    def of_packing(cell: Cell, options: list[str], machine_count: int, ahead: int) -> Episode: ...
    def next(self) -> Step: ...
    def answer(self, row: int | None) -> Step: ...

@final
class Replays:
    machine_count: int
    machine_types: list[str]
    has_dependencies: bool
    def __new__(cls, options: list[str]) -> Replays: ...
    def begin(self, seed: int, ahead: int) -> Episode: ...

def load(source: str, lenient: bool) -> Cell: ...
def note_input(path: str) -> None: ...
def policies() -> list[tuple[str, str]]: ...
def pack(cell: Cell, policy: Policy, options: list[str], show: _Show) -> dict[str, Any]: ...
def compact(cell: Cell, policy: Policy, options: list[str], show: _Show) -> dict[str, Any]: ...
def record(options: list[str], show: _Show) -> Recording: ...
def replay(policy: Policy, options: list[str], show: _Show) -> dict[str, Any]: ...
def serve(
    policy: Policy, cell: list[str], user: str | None, patience: float, is_over: Callable[[], bool]
) -> None: ...
def serve_kubernetes(
    policy: Policy | None, options: list[str], is_over: Callable[[], bool]
) -> dict[str, int]: ...
def study_run(file: str | None, text: str, options: list[str], host: object, show: _Show) -> str: ...
def study_benchmark(options: list[str], host: object, show: _Show) -> str: ...
def study_gather(folder: str, waits: bool, host: object, show: _Show) -> str: ...
def study_verify(folder: str, sample: int | None, threads: int | None, host: object, show: _Show) -> str: ...
def check_stored_report(folder: str) -> str: ...
def study_work(bundle: str, host: object) -> str: ...
def study_why(folder: str, options: list[str], host: object) -> str: ...
def run_program(words: list[str], host: object) -> int: ...
