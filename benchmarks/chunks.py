"""`python -m benchmarks.chunks ENGINE SLOTS [--as-written]`: run a Dask program with 400 chunks of 8 MB.

Dask normally combines the steps for a chunk in one task. `--as-written` prevents this, so that chunks are
passed between tasks. The program prints its run time, and the caller measures its memory
(`accounting.watched`).
"""

from __future__ import annotations

import sys
import time
from typing import Any

CHUNKS = 400
ELEMENTS = 1_000_000
#: The engines that can run Dask graphs.
ENGINES = ("isthmus", "dask")


def main() -> None:
    name, slots, *flags = sys.argv[1:]
    import dask.array as da

    client: Any
    options: dict[str, Any] = {"optimize_graph": False} if flags else {}
    if name == "isthmus":
        import isthmus

        client = isthmus.Client(slots=int(slots))
        options["scheduler"] = client.dask_get
        stop = [client.shutdown]
    else:
        from distributed import Client, LocalCluster

        cluster = LocalCluster(
            n_workers=int(slots), threads_per_worker=1, processes=True, dashboard_address=None
        )
        client = Client(cluster)
        stop = [client.close, cluster.close]
    # The workers import what the program needs.
    (da.random.random(CHUNKS, chunks=10) + 1).sum().compute(**options)
    numbers = da.random.random((CHUNKS * ELEMENTS,), chunks=ELEMENTS)
    started = time.perf_counter()
    total = (numbers + 1).sum().compute(**options)
    seconds = time.perf_counter() - started
    if not 1.49 < total / (CHUNKS * ELEMENTS) < 1.51:
        sys.exit(f"the sum is {total}")
    print(f"RESULT {seconds}")
    for call in stop:
        call()


if __name__ == "__main__":
    main()
