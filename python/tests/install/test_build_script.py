"""dev/build-products.sh asks SwiftPM only if a source, a product or a flag has changed."""

import os
import shutil
import subprocess

import pytest
from kit.cluster import ROOT

SWIFT = """#!/bin/sh
[ "$1" = build ] || exit 0
echo compiling
case "$*" in *-include-pch*) [ ! -e other-flags ] || { echo "error: -O differs in PCH file"; exit 1; } esac
[ ! -e broken ] && mkdir -p .build/release && touch .build/release/one
"""


@pytest.fixture
def builds(tmp_path):
    """Runs the script after a shell command, and tells whether it has built."""
    (tmp_path / "dev").mkdir()
    shutil.copy(ROOT / "dev/build-products.sh", tmp_path / "dev")
    (tmp_path / "swift").write_text(SWIFT)
    (tmp_path / "swift").chmod(0o755)

    def run(before=":"):
        command = ["sh", "-c", f"{before}; dev/build-products.sh one"]
        variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        done = subprocess.run(command, cwd=tmp_path, env=variables, stdout=subprocess.PIPE, check=False)
        return b"compiling" in done.stdout

    assert run("mkdir Sources; touch Sources/a.swift")
    return run


@pytest.mark.parametrize(
    "change",
    ["echo x >Sources/a.swift", "rm Sources/a.swift", "rm .build/release/one", "export DEBUG_INFO=dwarf"],
)
def test_only_a_change_is_built(builds, change):
    assert not builds()
    assert builds(change)


@pytest.mark.parametrize("words", ["two", "--quick two"])
def test_the_build_system_is_not_left_to_the_toolchain(builds, tmp_path, words):
    (tmp_path / "swift").write_text(SWIFT + 'echo "$*" >>commands\n')
    builds(f"touch Package.swift dev/subset.swift dev/quick.swift; dev/build-products.sh {words}")
    commands = (tmp_path / "commands").read_text().splitlines()
    assert len(commands) >= 2
    assert all("--build-system native" in command for command in commands)


def test_a_build_that_failed_is_tried_again(builds):
    assert builds("touch broken Sources/b.swift")
    assert builds()


def test_a_build_goes_on_without_precompiled_headers_that_are_rejected(builds):
    assert builds("touch other-flags .build/standard.h.pch Sources/b.swift")
    assert not builds()


def test_another_error_is_not_blamed_on_the_precompiled_headers(builds, tmp_path):
    assert builds("touch broken .build/standard.h.pch Sources/b.swift")
    assert (tmp_path / ".build/standard.h.pch").exists()
    assert builds()


def test_the_variables_of_make_do_not_reach_swiftpm(builds, tmp_path):
    (tmp_path / "swift").write_text(SWIFT + "env >variables\n")
    (tmp_path / "Makefile").write_text("all:\n\tdev/build-products.sh one\n")
    # Make sets the exported variable itself in a terminal.
    assert builds("touch Sources/b.swift; export MAKE_TERMERR=/dev/tty; make PART=cache")
    assert not [line for line in (tmp_path / "variables").read_text().splitlines() if line.startswith("MAKE")]
