"""Answers the requests of `EngineProvider`: lines of JSON on the socket that is its standard input."""

from __future__ import annotations

import contextlib
import json
import os
import queue
import socket
import sys
import threading
import time
from typing import Any, Final

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.drivers.limits import LOOK_SECONDS

from .drivers import Drivers
from .node import ROUTE_SECONDS, STOP_SECONDS
from .pool import HostingError, Pool

ERROR_CHARACTERS_MAX: Final = 1_000
#: Without the first, a call of Ray after a lost connection starts a cluster. Without the second, Ray below
#: `uv run` uploads the current folder.
_FOR_RAY: Final = {"RAY_ENABLE_AUTO_CONNECT": "0", "RAY_ENABLE_UV_RUN_RUNTIME_ENV": "0"}


def connect(settings: dict[str, Any]) -> Pool:
    """Raises `HostingError` or `BackendError`."""
    engine, *_, place = settings["address"].split("://")
    host, _, port = place.rpartition(":")
    try:
        # The engines' clients take half a minute to report this.
        socket.create_connection((host.strip("[]"), int(port)), ROUTE_SECONDS).close()
    except OSError as error:
        raise HostingError(f"nothing answers there ({error.strerror or error}): check the address") from None
    try:
        if engine == "dask":
            from ..dask.hosting import DaskPool

            return DaskPool(settings)
        os.environ.update(_FOR_RAY)
        from ..ray.hosting import RayPool

        return RayPool(settings)
    except ImportError as error:
        raise HostingError(
            f"{sys.executable} has no client ({error}): pip install 'isthmus[{engine}]'"
        ) from None


class Provider:
    """Connects with the first request, and checks the machines before the first start."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        self._is_checked = False
        self.pool: Pool | None = None
        self._drivers: Drivers | None = None
        #: Whether the engine's client has failed. A new process then makes a new one.
        self.is_broken = False

    def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        """The reply to a request."""
        reply: dict[str, Any] = {"id": request["id"], "names": [], "warnings": []}
        try:
            pool = self.pool = self.pool or connect(self._settings)
            if request.get("drivers") is not None:
                self._drivers = self._drivers or Drivers(pool, request["drivers"])
                self._drivers.tend()
            if request["verb"] == "list":
                reply["names"] = sorted(set(pool.names()))
            elif request["verb"] == "stop":
                pool.stop(request["name"])
            elif request["verb"] == "check":
                self._check(pool, "{}.{}".format(*sys.version_info))
            else:
                self._check(pool, "")
                pool.start(request["name"], pool.order(request["arguments"]))
            reply["warnings"], pool.warnings = pool.warnings, []
        except (HostingError, BackendError) as error:
            reply["error"] = f"{self._settings['address']}: {error}"
        except Exception as error:
            reply["error"] = f"{self._settings['address']}: {type(error).__name__}: {error}"
            # Leaving would end the other nodes, so a start that has failed is no reason for it.
            self.is_broken = self.pool is None or request["verb"] == "list"
        if "error" in reply:
            # A client reads it in a line of limited length.
            reply["error"] = " ".join(reply["error"].split())[:ERROR_CHARACTERS_MAX]
        return reply

    def next_request(self, requests: queue.SimpleQueue[Any]) -> Any:
        """Wait for a request, and look after the drivers meanwhile."""
        while self._drivers is not None:
            with contextlib.suppress(queue.Empty):
                return requests.get(timeout=LOOK_SECONDS)
            # The next request meets the same error, and reports it.
            with contextlib.suppress(Exception):
                self._drivers.tend()
        return requests.get()

    def _check(self, pool: Pool, version: str) -> None:
        if self._is_checked and not version:
            return
        answers = pool.diagnose(pool.order(self._settings["options"]), version)
        if problem := next(filter(None, answers), ""):
            raise HostingError(problem)
        if not answers:
            pool.warnings.append(
                f"{self._settings['address']} has no machine with {pool.describe_demand()}, so tasks wait "
                "until it adds one; otherwise ask for fewer slots or resources"
            )
        self._is_checked = True


def _read(stream: socket.socket, requests: queue.SimpleQueue[Any]) -> None:
    with contextlib.suppress(OSError, ValueError):
        for line in stream.makefile("rb"):
            requests.put(json.loads(line))
    requests.put(None)
    # The scheduler has ended. An engine that hangs must not keep this process.
    time.sleep(STOP_SECONDS)
    os._exit(0)


def main() -> None:
    """Serve until the scheduler ends."""
    stream = socket.socket(fileno=0)
    requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
    threading.Thread(target=_read, args=(stream, requests), daemon=True).start()
    if (settings := requests.get()) is None:
        return
    provider = Provider(settings)
    with contextlib.suppress(OSError):
        while (request := provider.next_request(requests)) is not None:
            reply = provider.answer(request)
            stream.sendall(json.dumps(reply).encode() + b"\n")
            if provider.is_broken:
                # Those that wait have the same cause.
                while not requests.empty() and (waiting := requests.get()):
                    stream.sendall(json.dumps(reply | {"id": waiting["id"]}).encode() + b"\n")
                os._exit(1)
    if provider.pool is not None:
        provider.pool.close()
    os._exit(0)


if __name__ == "__main__":
    main()
