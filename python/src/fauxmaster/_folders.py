"""Takes over the code that the folder of a study stores."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any

from . import _policy_files
from ._host import Host, language, version
from ._policy import PolicyLike
from ._stored_inputs import Relocation, stored_inputs, stored_modules
from ._warnings import note, warn


def by_name(policies: Sequence[PolicyLike]) -> dict[str, Any]:
    """Return the functions, classes and instances among policies by their names."""
    return {
        getattr(function, "__name__", type(function).__name__): function
        for function in policies
        if not isinstance(function, str)
    }


def description_of(folder: str | os.PathLike[str]) -> dict[str, Any]:
    """Read the plan, which describes the runs of a study's folder."""
    return dict(json.loads((Path(folder) / "plan.json").read_bytes()))


@contextmanager
def restored(folder: str | os.PathLike[str], given: Mapping[str, Any], command: str | None) -> Iterator[Host]:
    """Provide the host that repeats the runs of a folder. The working directory may change meanwhile.

    The functions in `given` replace stored ones. A note says that `command` will run the others.
    """
    description = description_of(folder)
    own = description.get("own_policies") or {"policies": {}, "packages": {}, "language": ""}
    if own["language"] not in ("", language()):
        warn(f"{own['language']} made the report, and this is {language()}")
    for name, stored in own["packages"].items():
        if stored != (here := version(name)):
            warn(f"the report was made with {name} {stored}, and {here} is here")

    given = dict(given)
    for name, policy in own["policies"].items():
        if policy.get("missing") and _policy_files.is_named(name):
            note(f"the folder does not have all code of {name}, so its file will run as it is now")
            given[name] = _policy_files.load(name)
    host = Host(description, given)
    host.check_complete()
    stored_names = [name for name in [*own["policies"], *host.metric_names] if name not in given]
    if stored_names and command:
        note(f"{command} will run the Python code that is stored in {folder}: {', '.join(stored_names)}")

    with _surroundings(folder, description, stored_names, _inputs_of(folder)) as relocation:
        yield Host(description, given, relocation)


@contextmanager
def extended(
    host: Host, folder: str, text: str, policies: Sequence[str], with_inputs: bool
) -> Iterator[Host]:
    """Provide the host of a study whose file lies in an output folder.

    The study's `text` names the `policies`. Those that neither `host` nor a file has come from the folder,
    and so do its metric functions. The working directory may change meanwhile.
    """
    description = description_of(folder)
    stored = Host(description)
    files = [name for name in policies if _policy_files.is_named(name)]
    own = host.with_files(
        [name for name in files if name not in stored.names or os.path.isfile(name.partition(":")[0])],
        with_inputs,
    )
    metrics = [name for name in stored.metric_names if re.search(rf"\b{re.escape(name)}\b", text)]
    names = [name for name in stored.names if name in [*policies, *metrics] and name not in own.names]
    if not names:
        yield own
        return

    own.joined_with(stored, names, Relocation()).check_complete()
    note(f"the study will run the Python code that is stored in {folder}: {', '.join(names)}")
    inputs = [entry for entry in _inputs_of(folder) if entry["kind"] == "of-code"]
    has_originals = all(os.path.isfile(entry["path"]) for entry in inputs)
    with _surroundings(folder, description, names, [] if has_originals else inputs) as relocation:
        yield own.joined_with(stored, names, relocation)


def _inputs_of(folder: str | os.PathLike[str]) -> list[dict[str, Any]]:
    manifest = Path(folder) / "manifest.json"
    return list(json.loads(manifest.read_bytes()).get("inputs", [])) if manifest.is_file() else []


@contextmanager
def _surroundings(
    folder: str | os.PathLike[str],
    description: Mapping[str, Any],
    names: Sequence[str],
    inputs: Sequence[Mapping[str, Any]],
) -> Iterator[Relocation]:
    """Provide the stored modules and `inputs` for the stored functions with these names."""
    absolute = Path(folder).absolute()
    details = (
        description["code"]["details"] if "code" in description else {"directory": None, "functions": []}
    )
    shares_modules = any(
        code["shares_modules"] and (code.get("label") or code["name"]) in names
        for code in details["functions"]
    )
    with (
        stored_inputs(absolute, inputs, details["directory"]) as relocation,
        stored_modules(absolute) if shares_modules else nullcontext(),
    ):
        yield relocation
