"""dev/check.sh goes on without shellcheck. This test puts that on the list of what was left out."""

import subprocess

import pytest
from kit.cluster import ROOT


@pytest.mark.needs("shellcheck")
def test_shellcheck_accepts_the_scripts():
    done = subprocess.run([ROOT / "dev/check.sh", "--shell"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
