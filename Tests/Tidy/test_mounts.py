"""Tests that mount over a folder work in a checkout below that folder too."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest
from kit.cluster import BINARY, ROOT
from kit.mounts import cover


def in_a_namespace(*commands: str) -> list[str]:
    script = "\n".join(commands)
    return subprocess.check_output(["unshare", "-rm", "sh", "-ec", script], text=True).splitlines()


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("kind", ["tmpfs", "folder"])
def test_only_what_is_kept_stays_visible(tmp_path, kind):
    for name in ("a clone/inner", "build", "other", "disk"):
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name / "file").touch()
    (tmp_path / "link").symlink_to(tmp_path / "build")
    source = ("-t", "tmpfs", "none") if kind == "tmpfs" else ("--rbind", tmp_path / "disk")
    keep = [tmp_path / "a clone", tmp_path / "a clone/inner", tmp_path / "link", ROOT]
    found = in_a_namespace(cover(tmp_path, *source, keep=keep), f"find '{tmp_path}' -type f -printf '%P\\n'")
    assert {"a clone/inner/file", "build/file", "link/file"} == set(found) - {"file"}
    assert ("file" in found) == (kind == "folder")


@pytest.mark.needs("namespaces")
def test_the_software_runs_when_the_folder_above_the_checkout_is_covered():
    # A checkout directly below the root has nothing above it that could be covered.
    above = ROOT.parent if len(ROOT.parents) > 1 else "/tmp"
    python = f"'{sys.executable}' -c 'import isthmus; print(isthmus.__version__)'"
    own, *others = in_a_namespace(cover(above, "-t", "tmpfs", "none"), python, f"'{BINARY}' version")
    assert own.split(".")[0].isdigit()
    assert "isthmus" in others[0]


def test_no_test_mounts_over_a_shared_folder_by_itself():
    by_hand = re.compile(r"""\bmount\b[^\n#]* ["']?(/tmp|/var/tmp|/dev/shm|/home|/run|/opt)["'\s]""")
    folders = ("Tests", "python/tests", "bridge/tests", "benchmarks")
    files = [path for folder in folders for path in (ROOT / folder).rglob("*.py")]
    found = [path.name for path in files if by_hand.search(path.read_text())]
    # Its probe starts no program of ours.
    assert found == ["needs.py"], "use `kit.mounts.cover`"
