"""A program learns that the tasks of its embedded cluster do not follow `os.chdir`."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from isthmus import Client


def warnings_of(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [message for message in caplog.messages if "working directory" in message]


@pytest.mark.parametrize("way", ["submit", "map", "burst", "detached"])
def test_tasks_from_another_directory_cause_one_warning(
    way: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    before = os.getcwd()
    with Client(slots=1) as client:
        if way == "burst":
            # The task after the change joins a frame that is already being gathered.
            with client._engine.ledger.link_lock:
                client.submit(os.getcwd)
                monkeypatch.chdir(tmp_path)
                last = client.submit(os.getcwd)
            assert last.result(60) == before
        else:
            monkeypatch.chdir(tmp_path)
        if way == "submit":
            assert [client.submit(os.getcwd).result(60) for _ in range(3)] == [before] * 3
        elif way == "map":
            assert list(client.map(os.path.abspath, ["."])) == [before]
        elif way == "detached":
            with client.detached() as batch:
                assert batch.submit(os.getcwd).result(60) == before
    [warning] = warnings_of(caplog)
    assert f"now {tmp_path}," in warning
    assert f"started in {before}," in warning


def test_no_warning_without_tasks_from_there_or_for_a_cluster_of_its_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    with Client(slots=1) as client, Client(client.address) as other:
        assert client.submit(abs, -1).result(60) == 1
        monkeypatch.chdir(tmp_path)
        assert other.submit(abs, -1).result(60) == 1
    assert not warnings_of(caplog)
