"""Celery's command line gets the same replies and events from Isthmus as from Celery's own worker."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS

from isthmus.celery import NotSupported, _marks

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


def test_a_signal_has_the_number_of_the_workers(monkeypatch):
    linux = {name: int(number) for name, number in signal.Signals.__members__.items()}
    # As on a Mac.
    monkeypatch.setattr(signal, "SIGUSR1", 30)
    assert {name: _marks.signal_number(name) for name in linux} == linux
    assert [_marks.signal_number(one) for one in ("USR1", 10, signal.SIGKILL)] == [10, 10, 9]
    with pytest.raises(ValueError, match="there is no signal 'SIGINFO'"):
        _marks.signal_number("SIGINFO")


def test_a_missing_part_of_the_consumer_is_named():
    # It loads the executor's stub, which only a test's teardown removes again.
    from isthmus.celery._worker import Worker

    consumer = object.__new__(Worker).consumer
    assert not hasattr(consumer, "qos")
    with pytest.raises(NotSupported, match="only app and hostname on Isthmus, and no 'pool'"):
        _ = consumer.pool
