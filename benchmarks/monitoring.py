"""`python -m benchmarks.monitoring [throughput] [memory] [start]`: what the monitor and the dashboard cost.

Throughput is that of `make bench`: small tasks with one future each. The cases take turns, because the speed
of the machine changes. A reader receives what the overview subscribes to, and draws nothing: it stands for a
page on another machine. The browser draws the overview on the cluster's own cores.
"""

from __future__ import annotations

import argparse
import gc
import os
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from isthmus import Client
from isthmus._client.embedded import find_binary

from .browser import chromium
from .rows import Row
from .work import nothing

if TYPE_CHECKING:
    from playwright.sync_api import Page

BATCH = 20_000
#: Whether the browser shows the page, and the number of readers.
CASES = {
    "no monitor": (False, 0),
    "monitor, no page": (False, 0),
    "1 reader": (False, 1),
    "1 browser": (True, 0),
    "1 browser, 49 readers": (True, 49),
}


def run_batch(client: Client) -> None:
    for future in [client.submit(nothing, number) for number in range(BATCH)]:
        future.result()


def per_second(client: Client, seconds: float) -> float:
    gc.collect()
    started, count = time.perf_counter(), 0
    while (elapsed := time.perf_counter() - started) < seconds:
        run_batch(client)
        count += BATCH
    return count / elapsed


def open_overview(page: Page, client: Client) -> str:
    """Returns the URL of its events."""
    with page.expect_request(lambda request: "/events?" in request.url) as events:
        page.goto(client.dashboard_url)
    page.wait_for_selector("canvas")
    return f"{events.value.url}&{urlsplit(client.dashboard_url).query}"


def show(page: Page, is_shown: bool) -> None:
    """A hidden page rests. Loading it again for each turn would measure the loading."""
    script = """value => {
        Object.defineProperty(document, "hidden", { value, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
    }"""
    page.evaluate(script, not is_shown)


@contextmanager
def readers(url: str, count: int) -> Iterator[None]:
    """They are processes, because threads would take the interpreter's lock from the client."""
    parts, started = urlsplit(url), []
    with ExitStack() as stack:
        for _ in range(count):
            with socket.create_connection((parts.hostname, parts.port or 80)) as peer:
                peer.sendall(f"GET {parts.path}?{parts.query} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
                if not peer.recv(100).startswith(b"HTTP/1.1 200"):
                    raise RuntimeError("a reader was refused")
                reader = subprocess.Popen(["cat"], stdin=peer.fileno(), stdout=subprocess.DEVNULL)
            started.append(stack.enter_context(reader))
            stack.callback(reader.kill)
        yield
        if any(reader.poll() is not None for reader in started):
            raise RuntimeError("a reader was dropped")


def throughput(rounds: int, seconds: float) -> None:
    rates: dict[str, list[float]] = {name: [] for name in CASES}
    with Client() as plain, Client(dashboard=True) as watched, chromium() as browser:
        page = browser.new_page(viewport={"width": 1440, "height": 900})
        events = open_overview(page, watched)
        for client in (plain, watched):
            per_second(client, seconds)
        for turn in range(rounds):
            for name in reversed(CASES) if turn % 2 else CASES:
                is_shown, count = CASES[name]
                show(page, is_shown)
                with readers(events, count):
                    rates[name].append(per_second(plain if name == "no monitor" else watched, seconds))
    plain_rates = rates.pop("no monitor")
    for name, found in rates.items():
        ours, theirs = statistics.median(found), statistics.median(plain_rates)
        Row(name, ours, "tasks/s", "no monitor", theirs).report()


def memory(tasks: int) -> None:
    with Client(dashboard=True) as client:
        with chromium() as browser:
            events = open_overview(browser.new_page(), client)
        # The worker of an embedded cluster is in the scheduler's process.
        usage = Path(f"/proc/{client.submit(os.getppid).result()}/statm")
        batches = max(1, tasks // 10 // BATCH)
        with readers(events, 1):
            for tenth in range(1, 11):
                for _ in range(batches):
                    run_batch(client)
                resident = int(usage.read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
                if tenth in (1, 5, 10):
                    what = f"the scheduler after {tenth * batches * BATCH:,} tasks"
                    Row(what, resident / 2**20, "MiB").report()


def start(rounds: int, baseline: str | None) -> None:
    own = find_binary()
    cases = {"Client()": (own, False), "Client(dashboard=True)": (own, True)}
    if baseline is not None:
        cases = {"baseline: Client()": (baseline, False)} | cases
    times: dict[str, list[float]] = {name: [] for name in cases}
    for _ in range(rounds):
        for name, (binary, dashboard) in cases.items():
            os.environ["ISTHMUS_BINARY"] = binary
            started = time.perf_counter()
            with Client(dashboard=dashboard) as client:
                client.submit(abs, -1).result()
                times[name].append(time.perf_counter() - started)
    for name, found in times.items():
        Row(f"`{name}` to the first result", 1e3 * statistics.median(found), "ms").report()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help="default: all")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=2, help="of one case in one round")
    parser.add_argument("--tasks", type=int, default=10_000_000, help="for the memory")
    parser.add_argument("--baseline", help="another `isthmus` executable, to compare the start with")
    given = parser.parse_args()
    parts: dict[str, Callable[[], None]] = {
        "throughput": lambda: throughput(given.rounds, given.seconds),
        "memory": lambda: memory(given.tasks),
        "start": lambda: start(2 * given.rounds, given.baseline),
    }
    if not set(given.parts) <= set(parts):
        parser.error(f"the parts are {', '.join(parts)}")
    for name in given.parts or parts:
        parts[name]()


if __name__ == "__main__":
    main()
