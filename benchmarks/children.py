"""Runs a measurement in a separate process, so that engines do not affect each other."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import uuid

from . import accounting
from .rows import report_failure


def result_of(module: list[str]) -> dict[str, float]:
    """Run a module with arguments, and return the figures that it prints."""
    environment = os.environ | {accounting.MARK: uuid.uuid4().hex}
    command = [sys.executable, "-m", *module]
    done = subprocess.run(
        command, env=environment, stdout=subprocess.PIPE, text=True, check=False, timeout=900
    )
    lines = [line for line in done.stdout.splitlines() if line.startswith("RESULT ")]
    if done.returncode != 0 or not lines:
        report_failure(f"{' '.join(module)} ended with {done.returncode}")
    if not lines:
        return {}
    figures: dict[str, float] = json.loads(lines[-1].removeprefix("RESULT "))
    return figures
