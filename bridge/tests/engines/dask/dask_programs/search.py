"""Looks for a minimum with futures. Each result decides what is submitted next."""

from dask.distributed import Client, as_completed
from valley import height

if __name__ == "__main__":
    client = Client(n_workers=4)
    client.wait_for_workers(2)
    print("dashboard:", client.dashboard_link)
    pending = as_completed(client.map(height, [0, 12]), with_results=True)
    best = (float("inf"), 0)
    for _, found in pending:
        if found < best:
            best = found
            pending.update(client.map(height, [best[1] - 1, best[1] + 1]))
    print("lowest at", best[1])
    client.shutdown()
