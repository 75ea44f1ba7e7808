"""The workspace's crates are named, listed and layered as ARCHITECTURE.md says."""

import json
import re
import subprocess
from pathlib import Path

import pytest
from support import ROOT

# A row in one of the tables of crates.
CRATE_ROW = re.compile(r"^\| `(?P<folder>[^`]+)` \| (?P<layer>\d+) \|", re.MULTILINE)


def folder_of(path):
    return Path(path).resolve().relative_to(ROOT.resolve()).as_posix()


@pytest.fixture(scope="module")
def packages():
    """Return the members of the workspace by folder."""
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    members = json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]
    return {folder_of(Path(package["manifest_path"]).parent): package for package in members}


@pytest.fixture(scope="module")
def layers():
    """Return the documented layer of each crate by folder."""
    rows = CRATE_ROW.finditer((ROOT / "ARCHITECTURE.md").read_text("utf-8"))
    return {row["folder"]: int(row["layer"]) for row in rows}


def test_every_package_but_pythons_is_named_like_its_folder_or_its_path(packages):
    other_names = {
        folder: package["name"]
        for folder, package in packages.items()
        if package["name"] not in (Path(folder).name, folder.replace("/", "-"))
    }
    assert other_names == {"python": "fauxmaster-python"}


def test_the_architecture_lists_exactly_the_members_of_the_workspace(packages, layers):
    assert set(layers) == set(packages)


def test_a_crate_depends_only_on_crates_in_lower_layers(packages, layers):
    violations = []
    for folder, package in packages.items():
        for dependency in package["dependencies"]:
            # Cargo gives a kind only to the dependencies of tests and of build scripts.
            if dependency["kind"] is None and "path" in dependency:
                used = folder_of(dependency["path"])
                if layers[used] >= layers[folder]:
                    violations.append(f"{folder} in layer {layers[folder]} uses {used} in {layers[used]}")
    assert violations == []
