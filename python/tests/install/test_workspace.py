"""dev/workspace.sh keeps what the compilers have made, and nothing else that could decide a result."""

import os
import shutil
import subprocess

import pytest
from kit.cluster import ROOT

SWIFT = """#!/bin/sh
[ "$1" = --version ] && exec echo "Swift version $VERSION"
echo "\\"revision\\" : \\"$REVISION\\"" >Package.resolved
"""
MANIFEST = """// swift-tools-version:6.0
import PackageDescription
let package = Package(name: "tool", targets: [{targets}])
"""
RESULTS = ".build/x86_64-unknown-linux-gnu/release"


class Clones:
    """A repository, whose clones share one cache folder."""

    def __init__(self, folder):
        self.folder, self.origin, self.count = folder, folder / "the origin", 0
        self.workspace = folder / "cache/isthmus/workspace"
        self.variables = os.environ | {"XDG_CACHE_HOME": str(folder / "cache")}
        (self.origin / "dev").mkdir(parents=True)
        for name in ("dev/workspace.sh", ".gitignore"):
            shutil.copy(ROOT / name, self.origin / name)
        self.git("init")
        self.commit({"kept": "1", "changed": "1", "deleted": "1"})

    def replace_swift(self):
        (self.folder / "swift").write_text(SWIFT)
        (self.folder / "swift").chmod(0o755)
        self.variables["PATH"] = f"{self.folder}:{os.environ['PATH']}"

    def git(self, *arguments):
        identity = ["-c", "user.name=tests", "-c", "user.email=tests@example.com"]
        subprocess.run(["git", *identity, *arguments], cwd=self.origin, check=True, capture_output=True)

    def commit(self, files):
        for name, text in files.items():
            path = self.origin / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.unlink() if text is None else path.write_text(text)
        self.git("add", "--all")
        self.git("commit", "--message", "A change")

    def start(self, command, *options, clone=None, **variables):
        if clone is None:
            self.count += 1
            clone = self.folder / f"clone {self.count}"
            self.git("clone", ".", clone)
        return subprocess.Popen(
            [clone / "dev/workspace.sh", *options, "bash", "-ec", command],
            env=self.variables | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, command, *options, status=0, **settings):
        """Runs the command from a fresh clone, unless `clone` names a folder."""
        process = self.start(command, *options, **settings)
        output = process.communicate()[0]
        assert process.returncode == status, output
        return output


@pytest.fixture
def clones(tmp_path):
    clones = Clones(tmp_path)
    clones.replace_swift()
    return clones


def test_only_files_with_other_contents_are_written(clones):
    clones.run("touch -d 2001-01-01 kept changed", "--clean")
    clones.commit({"changed": "2", "deleted": None})
    clones.run("test $(cat changed) = 2; test ! -e deleted", "--clean")
    times = {name: (clones.workspace / name).stat().st_mtime for name in ("kept", "changed")}
    assert times["kept"] < 1e9 < times["changed"]


def test_a_file_that_a_command_has_changed_is_restored(clones):
    clones.run("cp -p kept before; echo -n 2 >kept; touch -r before kept")
    assert clones.run("cat kept").endswith("\n1")


def test_a_file_that_was_not_committed_does_not_reach_the_next_clone(clones):
    for name in ("staged", "untracked", "changed"):
        (clones.origin / name).write_text("2")
    clones.git("add", "staged")
    clones.run("test -e staged; test ! -e untracked; test $(cat changed) = 2", clone=clones.origin)
    assert (clones.origin / "untracked").exists()
    assert "No such file" in clones.run("test $(cat changed) = 1 || exit 7; cat staged", "--clean", status=1)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("touch -d 2001-01-01 kept", "test $(cat kept) = 1"),
        ("echo 2 >new; git add new; rm new", "test ! -e new"),
        ("echo 2 >new; git add --intent-to-add new", "test $(cat new) = 2"),
        ("git rm --quiet --cached kept", "test ! -e kept"),
        ("rm kept; mkdir kept; touch kept/inner", "test ! -e kept"),
        ("git update-index --assume-unchanged kept; echo 2 >kept", "test $(cat kept) = 2"),
    ],
)
def test_the_copy_has_the_tracked_files_as_they_are_on_the_disk(clones, change, expected):
    clones.run(":")
    subprocess.run(["sh", "-ec", change], cwd=clones.origin, check=True)
    clones.run(expected, clone=clones.origin)


def test_a_clean_run_finds_no_packages_programs_or_logs_of_an_earlier_one(clones):
    made = [".venv/lib/dropped.py", f"{RESULTS}/tool", f"{RESULTS}/tool.resources/old.py", ".build/site/a"]
    compiled = [f"{RESULTS}/Tool.build/a.o", ".build/quick/build.db", ".mypy_cache/3.11/a"]
    clones.run("".join(f"install -D /dev/null {name};" for name in made + compiled))
    clones.run(":")
    assert all((clones.workspace / name).exists() for name in made + compiled)
    clones.run(":", "--clean")
    assert [name for name in made + compiled if (clones.workspace / name).exists()] == compiled


@pytest.mark.parametrize("variable", ["VERSION", "REVISION", "DEBUG_INFO", "ISTHMUS_BUILD_FLAGS"])
def test_another_toolchain_package_or_flag_gets_a_new_build(clones, variable):
    clones.run(f"mkdir -p {RESULTS} .build/quick")
    assert "All is built again" in clones.run("test -z $(ls -d .build/*/)", **{variable: "other"})


def test_a_second_command_waits_for_the_first(clones):
    with clones.start("read -r; test -e deleted") as first:
        assert "Running in" in first.stdout.readline()
        clones.commit({"deleted": None})
        with clones.start("test ! -e deleted") as second:
            assert "Waiting for another command" in second.stdout.readline()
            first.communicate("\n")
            second.communicate()
    assert (first.returncode, second.returncode) == (0, 0)


def test_a_signal_ends_the_command_and_not_only_its_lock(clones):
    with clones.start("trap 'exit 7' TERM; echo ready; while :; do read -rt 1 || true; done") as first:
        assert "ready\n" in iter(first.stdout.readline, "")
        first.terminate()
        assert first.wait() == 7


def test_a_process_that_a_command_leaves_behind_does_not_hold_the_lock(clones):
    with clones.start("cat <&0 &") as first:
        assert first.wait() == 0
        assert "Waiting" not in clones.run(":")


@pytest.mark.long
def test_a_module_whose_sources_are_deleted_cannot_be_imported(tmp_path):
    clones, build = Clones(tmp_path), "swift build --build-system native -debug-info-format none"
    clones.commit(
        {
            "Package.swift": MANIFEST.format(
                targets='.target(name: "Old"), .target(name: "Tool", dependencies: ["Old"])'
            ),
            "Sources/Old/Old.swift": "public typealias Count = Int",
            "Sources/Tool/Tool.swift": "import Old\nfunc count() -> Count { 1 }",
        }
    )
    assert "Compiling" in clones.run(build, "--clean")
    assert "Compiling" not in clones.run(build, "--clean")
    clones.commit(
        {"Package.swift": MANIFEST.format(targets='.target(name: "Tool")'), "Sources/Old/Old.swift": None}
    )
    assert "no such module 'Old'" in clones.run(build, "--clean", status=1)
