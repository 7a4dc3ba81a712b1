"""The command line of `isthmus doctor`. The Swift program has the same options, and passes them on."""

from __future__ import annotations

import argparse
import json
import os
import platform
import re
import signal
import sys
from collections.abc import Iterator, Sequence
from typing import Final

import cloudpickle

from isthmus_bridge.base import installed
from isthmus_bridge.executors.suitability import is_supported_version

from ... import __version__
from ..._services.handle import calls_in
from ..._transport.addresses import check_address
from ..._transport.keys import Keys
from ...errors import ClusterError
from . import judging
from .asking import Peer, gather
from .connecting import connect
from .findings import Finding
from .ports import ports

#: A worker stops its survey after 60 s.
_TIMEOUT_MAX: Final = 40


def main(arguments: Sequence[str]) -> int:
    """Print the report. Returns the exit status: 1 for a problem, and 3 if no scheduler was reached."""
    # The Swift program starts this Python from a thread that blocks all signals.
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    options = _options(arguments)
    findings = []
    try:
        for finding in _examine(options.address, options.keys, options.timeout):
            findings.append(finding)
            if not options.json:
                _print("\n".join(finding.lines()))
        if options.json:
            _print(json.dumps([finding._asdict() for finding in findings]))
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        # Python would complain again when it flushes at its exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 1
    levels = {finding.level for finding in findings}
    return 0 if "problem" not in levels else 1 if "ok" in levels else 3


def _print(text: str) -> None:
    sys.stdout.buffer.write(f"{text}\n".encode(sys.stdout.encoding, "backslashreplace"))
    sys.stdout.flush()


def _seconds(text: str) -> float:
    found = re.fullmatch(r"(\d*\.?\d+) ?(ms|s|m|min)?", text)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration like 250ms, 30s")
    return float(found[1]) * {"ms": 0.001, "m": 60, "min": 60}.get(found[2], 1)


def _options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "isthmus doctor", description="Check keys, versions, clocks, packages and ports, and name the cures."
    )
    parser.add_argument("address", help="the scheduler, as for a client; standbys follow after commas")
    parser.add_argument("--keys", metavar="FILE", help="the client.key, for a tcp address")
    parser.add_argument("--timeout", type=_seconds, default=5.0, metavar="SECONDS", help="of each step (5)")
    parser.add_argument("--json", action="store_true", help="print JSON, in which no list is shortened")
    options = parser.parse_args(arguments)
    if not 0 < options.timeout <= _TIMEOUT_MAX:
        parser.error(f"--timeout is more than 0 and at most {_TIMEOUT_MAX} seconds")
    try:
        # A missing key is a finding, and no reason to leave the port untried.
        check_address(options.address, Keys("", b"", b"", b""), is_awaited=True)
    except ClusterError as error:
        parser.error(str(error))
    return options


def _examine(address: str, keys: str | None, seconds: float) -> Iterator[Finding]:
    if not is_supported_version():
        text = f"this machine has Python {sys.version_info[0]}.{sys.version_info[1]}, which is not supported"
        yield Finding("problem", "versions", text, "install Isthmus in a Python from 3.10 to 3.14.")
    engine = yield from connect(address, keys, seconds)
    if engine is None:
        return
    try:
        yield Finding("ok", "keys", f"the scheduler at {engine.link.channel.address} accepts this client")
        calls = calls_in(engine, is_of_task=False)
        scheduler, workers = gather(calls, seconds)
        here = _here()
        yield from judging.versions(here, scheduler, workers)
        yield from judging.clocks(here, scheduler, workers)
        yield from judging.packages(here, workers)
        yield from ports(calls, scheduler, workers, seconds)
        yield from judging.presence(workers)
    except ClusterError as error:
        yield Finding("problem", "scheduler", str(error), "look at its log, or give more --timeout.")
    finally:
        engine.close(wait=True, cancel=True)


def _here() -> Peer:
    return Peer(
        "this machine",
        platform.node(),
        python=f"{sys.version_info.major}.{sys.version_info.minor}",
        cloudpickle=str(cloudpickle.__version__),
        version=__version__,
        ahead=(0.0, 0.0),
        packages=installed.installed(),
    )
