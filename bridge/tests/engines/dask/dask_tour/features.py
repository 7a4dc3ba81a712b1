"""Prints the outcomes of features that need the worker, or classes that only this folder has."""

import asyncio
import sys
import threading
import traceback
import warnings
from pathlib import Path

import dask
import dask.array as da
import dask.dataframe as dd
import distributed
import shop


def fibonacci(n):
    if n < 2:
        return n
    with distributed.worker_client() as client:
        return sum(client.gather(client.map(fibonacci, [n - 1, n - 2])))


def scatter():
    return distributed.get_client().scatter(shop.Item(3)).result().price


def coordinate():
    with distributed.Lock("till"), distributed.Semaphore(1, "door"):
        distributed.Queue("orders").put(distributed.Variable("rate").get())
    distributed.get_worker().log_event("sales", 5)


def failure(future):
    try:
        return future.result()
    except Exception as error:
        return type(error), traceback.extract_tb(error.__traceback__)[-1].name == "refuse"


def values(client):
    item = client.submit(shop.Item, 2)
    items = [item, client.scatter(shop.Item(4), broadcast=True), shop.Item(8)]
    print(client.submit(lambda items: sum(one.price for one in items), items).result(), item.result().price)
    place = next(iter(client.nthreads()))
    lock = client.submit(threading.Lock, workers=place)
    print(client.submit(lambda one: one.locked(), lock, workers=place).result())
    print(failure(client.submit(shop.refuse)), failure(client.submit(next, iter([]))))
    print(failure(client.submit(int, "x")), client.submit(asyncio.sleep, 0, "awaited").result())
    table = list(range(100_000))
    print(client.gather(client.map(lambda n: table[n], range(3))))
    print(client.submit(fibonacci, 4).result(), client.submit(scatter).result())


def actors(client):
    first, second = (client.submit(shop.Till, actor=True, pure=False).result() for _ in range(2))
    print(first.add(shop.Item(2)).result().price, first.total, first.later().result())
    print(second.ask(first).result(), client.submit(lambda till: till.total, first).result())
    print(type(failure(first.add(None))))


def workers(client):
    client.register_plugin(shop.Opening(), name="opening")
    print(client.submit(lambda: (distributed.get_worker().sign, shop.STATE["door"])).result())
    print(sum(client.run(lambda dask_worker: dask_worker.plugins["opening"].finished).values()) > 0)
    client.unregister_worker_plugin("opening")
    print(set(client.run(lambda dask_worker: "opening" in dask_worker.plugins).values()))
    print(client.run(lambda dask_worker: dask_worker.state.nthreads) == client.nthreads())
    future = client.submit(abs, -6)
    distributed.wait(future)
    key = future.key
    print(max(client.run(lambda dask_worker: dask_worker.data.get(key, 0)).values()))
    print(client.run_on_scheduler(shop.on_scheduler))
    Path("uploaded.py").write_text("NAME = 'up'")
    client.upload_file("uploaded.py")
    Path("uploaded.py").unlink()
    print(client.submit(lambda: __import__("uploaded").NAME).result())
    distributed.Variable("rate").set(7)
    orders = distributed.Queue("orders")
    client.submit(coordinate).result()
    print(orders.get(), client.get_events("sales")[-1][1])


def collections(_client):
    frame = dd.from_dict({"a": list(range(100)), "b": [1, 2] * 50}, npartitions=4)
    shuffled = frame.shuffle("b", shuffle_method="p2p").map_partitions(shop.taxed)
    print(shuffled.compute().a.sum(), frame.set_index("a", shuffle_method="p2p").divisions)
    print(da.ones((8, 8), chunks=(1, 8)).rechunk((8, 1), method="p2p").map_blocks(shop.taxed).sum().compute())
    with dask.annotate(priority=lambda key: len(key), retries=1):
        print(dask.delayed(shop.Item(5)).price.compute())


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    with distributed.Client(n_workers=2, threads_per_worker=1, dashboard_address="127.0.0.1:0") as client:
        for name in sys.argv[1:]:
            globals()[name](client)
