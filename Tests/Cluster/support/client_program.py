"""A client in a separate process, which a test can stop.

It prints the results of its tasks as a line of JSON.

Arguments: the address, the trace file, the number of tasks, and a JSON object with arguments for the client.
"""

from __future__ import annotations

import json
import sys
from typing import Any

import cluster_tasks as tasks

import isthmus


def main() -> None:
    address, trace, count, arguments = sys.argv[1:]
    options: dict[str, Any] = json.loads(arguments)
    ended: dict[str, Any] = {"values": 0, "errors": []}
    with isthmus.Client(address or None, **options) as client:
        futures = [client.submit(tasks.slow_append, trace, str(n), 0.01) for n in range(int(count))]
        print("submitted", flush=True)
        for n, future in enumerate(futures):
            error = future.exception()
            if error is not None:
                ended["errors"].append([type(error).__name__, str(error)])
            elif future.result() == str(n):
                ended["values"] += 1
    print(json.dumps(ended), flush=True)


main()
