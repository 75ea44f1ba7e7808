"""The scripts behind `make check`, `make test` and `.ci/run`."""

import os
import runpy
import shutil
import subprocess
from functools import partial
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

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


def test_every_package_that_the_tests_need_is_pinned():
    lines = (SCRIPTS.parent / "python/constraints.txt").read_text().splitlines()
    pinned = {canonicalize_name(line.partition("==")[0]) for line in lines if "==" in line}
    needed = {canonicalize_name(Requirement(text).name) for text in metadata.requires("fauxmaster")}
    assert len(needed) > 10 and (needed | {"maturin"}) - pinned == set()


FAKE_CARGO = """#!/bin/sh
echo "cargo $*" >>"$CALLS"
case $1 in
nextest) exit 1 ;;
test)
    printf 'needs root\\tborglet one\\nneeds root\\tborglet two\\n' >>"$SKIPPED_TESTS"
    echo "test result: ok. 12 passed; 0 failed"
    exit "${TEST_STATUS:-0}" ;;
esac
"""


@pytest.fixture
def in_clone(tmp_path):
    """Return a function that runs a command in a copy of the scripts, with fake cargo and installers."""
    clone, fakes = tmp_path / "clone", tmp_path / "fakes"
    shutil.copytree(SCRIPTS, clone / "scripts")
    shutil.copytree(SCRIPTS.parent / ".ci", clone / ".ci")
    for name in ["Cargo.toml", "Makefile"]:
        shutil.copy(SCRIPTS.parent / name, clone)
    fakes.mkdir()
    for name in ["cargo", "apt-get", "micromamba", "python3"]:
        (fakes / name).write_text(FAKE_CARGO if name == "cargo" else f'#!/bin/sh\necho {name} >>"$CALLS"\n')
        (fakes / name).chmod(0o755)
    environment = {name: value for name, value in os.environ.items() if name.startswith(("HOME", "RUSTUP"))}
    environment["PATH"] = f"{fakes}:{os.environ['PATH']}"
    environment |= {"CALLS": str(tmp_path / "calls"), "XDG_CACHE_HOME": str(tmp_path / "cache")}
    return partial(subprocess.run, shell=True, cwd=clone, env=environment, capture_output=True, text=True)


def programs_called(tmp_path):
    return {line.split()[0] for line in (tmp_path / "calls").read_text().splitlines()}


def test_make_test_installs_nothing_and_ends_with_what_it_left_out(in_clone, tmp_path):
    done = in_clone("make test")
    assert done.returncode == 0 and programs_called(tmp_path) == {"cargo"}
    result, _, left_out = done.stdout.partition("== left out")
    assert "12 Rust tests passed" in result and "needs root: 2 tests" in result
    assert all(name in left_out for name in ["RocksDB", "HiGHS", "Python", "Slurm", "virtual machine"])

    failed = in_clone("TEST_STATUS=101 make test")
    assert failed.returncode != 0 and "FAILED" in failed.stdout


def test_the_set_up_lists_what_it_will_install_before_it_does(in_clone, tmp_path):
    listed = in_clone("scripts/setup.sh test --list").stdout
    assert all(name in listed for name in ["constraints.txt", "QEMU", "kube-scheduler"])
    assert programs_called(tmp_path) == {"cargo"} and not (tmp_path / "cache").exists()


def write_makefile(clone, said_by_cargo):
    (clone / "Makefile").write_text(
        'lint test-all:\n\t@echo "$@ with CI=$$CI."\n'
        f"programs:\n\t@echo {said_by_cargo}; folder=$${{CARGO_TARGET_DIR:-target}}/release; "
        'mkdir -p "$$folder"; cp /bin/true "$$folder/fauxmaster"; cp /bin/true "$$folder/experiments"\n'
    )


def test_ci_fails_if_the_programs_do_not_reuse_the_build_of_the_tests(in_clone, tmp_path):
    write_makefile(tmp_path / "clone", said_by_cargo="Compiling traces")
    done = in_clone(".ci/run")
    assert done.returncode == 1 and "Compiling traces\n`make programs` has compiled" in done.stderr


def test_ci_may_skip_only_if_there_is_no_shared_folder(in_clone, tmp_path):
    write_makefile(tmp_path / "clone", said_by_cargo="Finished")
    alone = in_clone(".ci/run")
    assert alone.returncode == 0 and "test-all with CI=." in alone.stdout
    assert alone.stdout.endswith("the check against released versions\n")

    (tmp_path / "shared").mkdir()
    incomplete = in_clone(".ci/run")
    assert incomplete.returncode == 1 and "test-all with CI=true." in incomplete.stdout


def test_the_quick_build_replaces_the_programs_in_the_release_folder_only_if_it_succeeds(tmp_path):
    (tmp_path / "src").mkdir()
    (tmp_path / "Cargo.toml").write_text('[package]\nname = "greet"\nedition = "2024"\n[workspace]\n')
    (tmp_path / "Cargo.lock").write_text('version = 4\n[[package]]\nname = "greet"\nversion = "0.0.0"\n')
    target = tmp_path / "a folder/debug/target"
    program = target / "release/greet"

    def build(source):
        (tmp_path / "src/main.rs").write_text(source)
        options = ["--manifest-path", tmp_path / "Cargo.toml", "--target-dir", target]
        return subprocess.run([SCRIPTS / "quick-build.sh", *options], capture_output=True, text=True)

    # Cargo links a release program to a file of its own, which has to stay as it is.
    kept_by_cargo = target / "release/build/greet/0123/out/greet"
    kept_by_cargo.parent.mkdir(parents=True)
    kept_by_cargo.write_text("fully optimised")
    program.hardlink_to(kept_by_cargo)

    failed = build("fn main() { missing() }")
    assert failed.returncode != 0 and "cannot find function `missing`" in failed.stderr
    assert program.read_text() == "fully optimised"
    for _ in range(2):
        built = build('fn main() { print!("quick") }')
        assert built.returncode == 0 and built.stderr.endswith("programs: greet\n")
        assert subprocess.check_output([program], text=True) == "quick"
    assert kept_by_cargo.read_text() == "fully optimised"
