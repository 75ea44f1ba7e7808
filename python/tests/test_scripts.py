"""The scripts behind `make check` and `.ci/run`."""

import runpy
import subprocess
from pathlib import Path

SCRIPTS = Path(__file__).parents[2] / "scripts"
FOLDERS = {"fauxmaster": "fauxmaster", "fauxmaster/replay": "replay", "borglet": "borglet"}


def checks(*files):
    commands = runpy.run_path(str(SCRIPTS / "check.py"))["commands"]
    return [" ".join(command) for command in commands(list(files), FOLDERS, True)]


def test_check_takes_the_innermost_crate_of_each_changed_file():
    assert checks("fauxmaster/replay/src/lib.rs", "README.md") == [
        "cargo fmt --all --check",
        "cargo clippy --locked --all-targets --package=replay -- -D warnings",
        "cargo nextest run --no-tests=warn --locked --package=replay",
    ]
    assert checks("README.md") == ["cargo fmt --all --check"]
    assert "--package=borglet --package=fauxmaster --package=replay" in checks("Cargo.lock")[1]


def test_check_builds_all_programs_for_tests_that_start_them():
    tests = checks("borglet/src/main.rs")[-1]
    assert "--workspace" in tests and tests.endswith("--filterset=package(=borglet)")


def test_a_mirror_follows_the_working_tree_and_leaves_equal_files_untouched(tmp_path):
    def shell(line):
        return subprocess.run(["sh", "-ec", line, SCRIPTS / "mirror.sh"], cwd=tmp_path).returncode

    commit = "git add .; git -c user.name=test -c user.email=test@localhost commit --no-gpg-sign -m first"
    assert shell(f'git init one; cd one; echo 1 | tee same edited gone; {commit}; "$0" ../mirror') == 0
    mirror = tmp_path / "mirror"
    written = (mirror / "same").stat().st_mtime_ns
    assert shell("mkdir mirror/target; touch mirror/target/built mirror/litter; git clone one two") == 0
    assert shell('cd two; echo 2 | tee edited new; rm gone; "$0" ../mirror') == 0
    assert {it.name for it in mirror.iterdir()} == {".git", "same", "edited", "new", "target"}
    assert (mirror / "edited").read_text() == "2\n"
    assert (mirror / "same").stat().st_mtime_ns == written
    assert shell('cd two; "$0" ../one') == 2
