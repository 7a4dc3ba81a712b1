"""Offers an engine to a cluster: `python -m isthmus.backend_worker ray://head:10001 --scheduler ipc:///...`.

It joins the cluster as a worker while the engine is available. docs/guides/engines.md describes the
addresses.
"""

from __future__ import annotations

import argparse
import json
import logging
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Sequence
from functools import partial
from importlib.metadata import version
from typing import Any
from urllib.parse import parse_qsl, urlencode

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.driver import drive
from isthmus_bridge.backends.loading import load
from isthmus_bridge.drivers.limits import SLOTS_VARIABLE
from isthmus_bridge.runtime import path_order

from ._base import limits
from ._engines.backend_worker.channel import SchedulerChannel
from ._engines.backend_worker.drivers import DriverWorker
from ._protocol import wire
from ._transport.addresses import check_address, needs_keys, search_at
from ._transport.keys import read_keys
from .errors import ClusterError

#: The exit code that tells the parent not to start this process again (`BackendService`).
_DISMISSED = 75


def main(arguments: Sequence[str] | None = None) -> int:
    """Run until SIGTERM or SIGINT, which drains the worker. A second signal ends it immediately."""
    asked = _parser().parse_args(arguments)
    path_order.arrange()
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s: %(message)s", level=logging.WARNING)
    logging.getLogger("isthmus").setLevel(logging.INFO)
    try:
        keys = read_keys(asked.keys) if asked.keys else None
        if keys is None and needs_keys(asked.scheduler):
            raise ClusterError(
                f"{asked.scheduler} needs --keys FILE: the worker.key that `isthmus keys` made"
            )
        check_address(asked.scheduler, keys, is_awaited=True)
        backend = load(_change_python(asked.address, sys.argv[1:] if arguments is None else arguments))
        drivers = DriverWorker(asked, backend)
        channel = SchedulerChannel(partial(search_at, asked.scheduler, keys), _about(asked), drivers)
        _heed_signals(channel, drivers.drain_seconds)
        threading.Thread(target=channel.keep_alive, name="isthmus heartbeats", daemon=True).start()
        if asked.embedded:
            threading.Thread(target=_end_with, args=(os.getppid(),), daemon=True).start()
        ready = {"name": asked.name, "pid": os.getpid(), "scheduler": asked.scheduler}
        print(json.dumps({**ready, "backend": asked.address}), flush=True)
        drive(channel, backend)
    except (BackendError, ClusterError) as error:
        print(f"isthmus.backend_worker: {error}", file=sys.stderr)
        return 1
    return _DISMISSED if channel.is_dismissed and asked.embedded else 0


def _change_python(address: str, arguments: Sequence[str]) -> str:
    """Continue in the environment that the option `python` names. Returns the address without the option."""
    place, _, query = address.partition("?")
    options = dict(parse_qsl(query, keep_blank_values=True))
    python = options.pop("python", None)
    if python is None:
        return address
    rest = f"{place}?{urlencode(options)}"
    if python == sys.executable:
        return rest
    changed = [rest if one == address else one for one in arguments]
    try:
        os.execvp(python, [python, "-m", "isthmus.backend_worker", *changed])
    except (OSError, ValueError) as error:
        raise BackendError(f"{address}: this Python cannot be started: {error}") from None


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("isthmus.backend_worker", description="Offers an engine to a cluster.")
    parser.add_argument("address", help="the engine: dask://host:8786, ray://host:10001, celery://module:app")
    parser.add_argument("--scheduler", required=True, help="addresses of the schedulers, with commas between")
    parser.add_argument("--keys", help="the worker.key made by `isthmus keys`; required for tcp")
    parser.add_argument("--name", default=f"{socket.gethostname()}:{os.getpid()}", help="name in listings")
    parser.add_argument("--embedded", action="store_true", help="end together with the parent process")
    parser.add_argument(
        "--label",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a label of this worker; may be repeated",
    )
    # One word each of the command that starts the driver worker. `BackendService` gives them.
    parser.add_argument("--worker-command", action="append", default=[], help=argparse.SUPPRESS)
    return parser


def _about(asked: argparse.Namespace) -> dict[str, wire.FieldValue]:
    """The fields of the worker's hello, except its slots."""
    return {
        "backend": asked.address.partition("?")[0].partition(":")[0],
        "name": asked.name,
        "host": socket.gethostname(),
        "pid": os.getpid(),
        "python": f"{sys.version_info[0]}.{sys.version_info[1]}",
        "cloudpickle": version("cloudpickle"),
        "python_executable": sys.executable,
        "labels": "\n".join(asked.label),
        "starts_drivers": os.environ.get(SLOTS_VARIABLE) != "0",
    }


def _heed_signals(channel: SchedulerChannel, drain_seconds: float) -> None:
    seconds = [0.0, drain_seconds]

    def on_signal(_signal: int, _frame: Any) -> None:
        channel.drain(seconds.pop() if len(seconds) > 1 else 0.0)

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, on_signal)


def _end_with(parent: int) -> None:
    """Drain when the parent process has ended, and exit soon afterwards.

    Nobody else would stop this process.
    """
    while os.getppid() == parent:
        time.sleep(limits.PARENT_POLL_SECONDS)
    os.kill(os.getpid(), signal.SIGTERM)
    time.sleep(limits.PARENT_POLL_SECONDS)
    os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    sys.exit(main())
