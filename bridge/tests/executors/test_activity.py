"""What an executor records about itself. Its worker kills one that seems to do nothing."""

from __future__ import annotations

import os
import select
from pathlib import Path

import executor_driver as driver

JOURNAL_BYTES = 256 << 10
IN_AN_ATTEMPT = b"\x02\0\0\0"


def more_than_a_socket_holds() -> object:
    import pickle

    return [pickle.PickleBuffer(bytearray(512 << 10)) for _ in range(32)]


def test_an_attempt_lasts_until_its_value_is_written(one_python: Path) -> None:
    with open(os.memfd_create("journal"), "r+b") as journal:
        journal.truncate(JOURNAL_BYTES)
        shell = ["sh", "-c", f'exec "$@" 4<>/proc/{os.getpid()}/fd/{journal.fileno()}', "sh"]
        options = ["--python", str(one_python), "--library", driver.library_of(one_python)]
        command = [*shell, str(driver.executor_binary()), *options]
        with driver.Executor(one_python, command=command) as executor:
            executor.ready()
            sequence = executor.start(more_than_a_socket_holds)
            assert select.select([executor.socket], [], [], 30)[0]
            assert os.pread(journal.fileno(), 4, 8) == IN_AN_ATTEMPT
            assert len(executor.outcome(sequence).value()) == 32
