"""examples/ml-pipeline recognises digits, and its second run computes nothing."""

import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import RELEASE

from isthmus.ml import Pipeline

EXAMPLE = Path(__file__).resolve().parents[3] / "examples" / "ml-pipeline" / "digits.py"


@pytest.mark.long
def test_the_example(tmp_path):
    options = ["--slots=2", "--folds=2", "--directory", tmp_path, "--program", RELEASE / "DemoFunctions"]
    for _ in range(2):
        done = subprocess.run(
            [sys.executable, EXAMPLE, *options], capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
    first, second = Pipeline(tmp_path).runs()
    assert (len(first.computed), second.computed) == (7, [])
    assert first.steps["features"].language == "swift"
    assert second.metrics == first.metrics
    assert first.metrics["accuracy"] > 0.95
