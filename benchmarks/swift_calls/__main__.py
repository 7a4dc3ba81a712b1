"""A Swift program that calls Python, beside FastAPI called over HTTP with JSON."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from ..rows import Row, report_failure

ROOT = Path(__file__).resolve().parents[2]
RELEASE = ROOT / ".build" / "release"
SLOTS = 2
#: The size and the rounds of each measurement; see `Plan` in SwiftCallsBenchmark.
PLANS = {
    "single": (500, 7),
    "many": (20_000, 5),
    "array": (1_250_000, 3),
    "handle": (500, 11),
    "typed": (100, 101),
    "record": (1, 11),
    "records": (1_000, 11),
    "table": (100_000, 5),
    "memory": (1_000_000, 1),
}


@contextlib.contextmanager
def server() -> Iterator[int]:
    """The port of a new process. On a shared port, one process may get most of the connections."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        port, descriptor = listener.getsockname()[1], listener.fileno()
        command = [sys.executable, "-m", f"{__package__}.server", str(descriptor)]
        process = subprocess.Popen(command, cwd=ROOT, pass_fds=[descriptor])
    try:
        yield port
    finally:
        process.kill()
        process.wait()


def rows(measurement: str, size: int, figures: dict[str, float]) -> Iterator[Row]:
    if measurement == "memory":
        for side in ("Swift", "Python"):
            what = f"growth of the {side} process over {figures['handles']:,.0f} handles"
            yield Row(what, figures[side.lower()] / 2**20, "MiB")
    elif measurement == "typed":
        for way, words in {"task": "a typed task", "pool": "a typed call of a pool"}.items():
            yield Row(words, figures[f"typed {way}"] * 1e6, "µs", "untyped", figures[way] * 1e6)
    elif measurement == "handle":
        ways = {"actor": "of an actor", "handle": "on a handle", "binding": "through bindings"}
        theirs = figures["socket"] * 1e6
        for way, words in ways.items():
            yield Row(f"a call {words}", figures[way] * 1e6, "µs", "FastAPI, bare socket", theirs)
    else:
        what, unit, factor = {
            "single": ("one call at a time", "µs", 1e6),
            "many": ("many calls at once", "µs", 1e6),
            "record": ("a typed call with 1 record", "µs", 1e6),
            "records": (f"a typed call with {size:,} records", "ms", 1e3),
            "table": (f"a typed call with {size:,} records", "ms", 1e3),
            "array": (f"an array of {size * 8 / 1e6:g} MB, there and back", "ms", 1e3),
        }[measurement]
        ours = figures["isthmus"] * factor
        yield Row(what, ours, unit, "FastAPI, URLSession", figures["session"] * factor)
        yield Row(what, ours, unit, "FastAPI, bare socket", figures["socket"] * factor)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PLANS, default=list(PLANS))
    parser.add_argument("--scale", type=float, default=1, help="a factor for all sizes")
    parser.add_argument("--program", type=Path, default=RELEASE / "SwiftCallsBenchmark")
    options = parser.parse_args()
    if not options.program.exists():
        sys.exit(f"{options.program} is missing: run dev/build-products.sh SwiftCallsBenchmark")
    path = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
    environment = {"ISTHMUS_BINARY": str(RELEASE / "isthmus"), **os.environ}
    environment |= {"PYTHONPATH": path, "no_proxy": "127.0.0.1"}
    with contextlib.ExitStack() as stack:
        shared = {"python": sys.executable, "ports": [stack.enter_context(server()) for _ in range(SLOTS)]}
        for measurement in options.only:
            size, rounds = PLANS[measurement]
            size = max(1, round(size * options.scale))
            plan = json.dumps({**shared, "measurement": measurement, "size": size, "rounds": rounds})
            done = subprocess.run(
                [options.program, plan], env=environment, stdout=subprocess.PIPE, check=False
            )
            if done.returncode:
                report_failure(f"the measurement {measurement} ended with {done.returncode}")
                continue
            for row in rows(measurement, size, json.loads(done.stdout.splitlines()[-1])):
                row.report()


if __name__ == "__main__":
    main()
