"""dev/build-products.sh asks SwiftPM only if a source, a product or a flag has changed."""

import os
import shutil
import subprocess

import pytest
from kit.cluster import ROOT

SWIFT = """#!/bin/sh
[ "$1" = build ] || exit 0
echo compiling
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


def test_a_build_that_failed_is_tried_again(builds):
    assert builds("touch broken Sources/b.swift")
    assert builds()
