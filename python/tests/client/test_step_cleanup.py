"""A job knows whether giving up its process would run cleanup code."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from kit.interpreters import EACH_PYTHON

from isthmus._services.job_steps import cleanup


@pytest.mark.parametrize("python", EACH_PYTHON)
def test_cleanup_is_found_exactly_where_it_would_run(python):
    cases = Path(__file__).with_name("step_cleanup_cases.py")
    command = [python, "-I", cases, Path(cleanup.__file__).parent]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert ended.stdout == "all agree\n", ended.stderr
