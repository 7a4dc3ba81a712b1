"""Celery's command line gets the same replies and events from Isthmus as from Celery's own worker."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from kit.cluster import DEADLINE_SECONDS

SUPPORT = Path(__file__).parents[1] / "support"


def operate(environment):
    done = subprocess.run(
        [sys.executable, "-c", "import celery_remote; celery_remote.main()"],
        cwd=SUPPORT,
        env=environment,
        capture_output=True,
        text=True,
        timeout=4 * DEADLINE_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_commands_and_events(cluster, redis):
    real = os.environ | {"RESULTS": f"{redis}/1", "C_FORCE_ROOT": "1"}
    command = "-m", "celery", "-A", "celery_remote", "worker", "-c", "1", "--without-mingle"
    with subprocess.Popen([sys.executable, *command], cwd=SUPPORT, env=real) as worker:
        try:
            expected = operate(real)
        finally:
            worker.terminate()
    cluster.environment |= {"RESULTS": f"{redis}/2", "ADDRESS": cluster.address}
    cluster.scheduler()
    cluster.worker()
    assert operate(os.environ | cluster.environment) == expected
