#!/usr/bin/env python3
"""Check format, clippy and tests of the crates that the working tree changes. `make check` runs this.

usage: scripts/check.py [COMMIT]   compares with this commit instead of HEAD

Crates that depend on the changed ones are left to `make test-all`.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path, PurePosixPath

# Files that every build depends on.
OF_ALL = {"Cargo.toml", "Cargo.lock", "clippy.toml", ".cargo/config.toml"}
# Crates whose tests start the programs of other crates, which have to be up to date.
START_PROGRAMS = {"borgcfg", "borglet", "experiments", "loadgen", "terminal"}
PYTHON = "fauxmaster-python"
WITHOUT_RUST_TESTS = {"benches", PYTHON}


def output(*command: str) -> str:
    """Return what a command prints."""
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def owner(file: str, folders: dict[str, str]) -> str | None:
    """Return the package of the innermost crate around a file."""
    return next((folders[str(it)] for it in PurePosixPath(file).parents if str(it) in folders), None)


def commands(files: list[str], folders: dict[str, str], has_nextest: bool) -> list[list[str]]:
    """Return the commands that check these changed files. `folders` has the package of each crate."""
    changed = {package for file in files if (package := owner(file, folders))}
    if OF_ALL.intersection(files):
        changed = set(folders.values())
    found = [["cargo", "fmt", "--all", "--check"]]
    if changed:
        packages = [f"--package={name}" for name in sorted(changed)]
        found.append(["cargo", "clippy", "--locked", "--all-targets", *packages, "--", "-D", "warnings"])
    if tested := sorted(changed - WITHOUT_RUST_TESTS):
        packages = [f"--package={name}" for name in tested]
        if changed & START_PROGRAMS:
            workspace = ["--workspace", *(f"--exclude={name}" for name in sorted(WITHOUT_RUST_TESTS))]
            if has_nextest:
                packages = [*workspace, *(f"--filterset=package(={name})" for name in tested)]
            else:
                found.append(["cargo", "build", "--locked", "--bins", *workspace])
        found.append(["cargo", *(["nextest", "run", "--no-tests=warn"] if has_nextest else ["test"])])
        found[-1] += ["--locked", *packages]
    if PYTHON in changed or any(file.endswith(".py") for file in files):
        found += [["scripts/python.sh", step] for step in ("lint", "install", "test")]
    return found


def main(base: str) -> None:
    """Run the checks for all that differs from `base`, new files included."""
    os.chdir(Path(__file__).resolve().parents[1])
    listed = output("git", "diff", "-z", "--name-only", "--no-renames", base, "--")
    listed += output("git", "ls-files", "-z", "--others", "--exclude-standard")
    files = [file for file in listed.split("\0") if file]
    packages = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))["packages"]
    folders = {os.path.relpath(Path(it["manifest_path"]).parent): it["name"] for it in packages}
    folders["examples/own-policy"] = "own-policy"
    for command in commands(files, folders, shutil.which("cargo-nextest") is not None):
        print(shlex.join(command), flush=True)
        subprocess.run(command, check=True)
    if not files:
        print(f"nothing differs from {base}; `make check BASE=COMMIT` compares with another commit")
    elif others := [file for file in files if file not in OF_ALL and not owner(file, folders)]:
        print(f"in no crate, and left to `make test-all`: {', '.join(others)}")


if __name__ == "__main__":
    try:
        main(sys.argv[1] if sys.argv[1:] else "HEAD")
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
