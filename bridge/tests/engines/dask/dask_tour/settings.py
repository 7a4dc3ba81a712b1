"""Prints what tasks see of the folder and the variables, and changes both."""

import os
import subprocess
from pathlib import Path

import dask
import dask.array as da
import distributed
import shop

if __name__ == "__main__":
    os.environ.update(REGION="north", NEW="${REGION}")
    del os.environ["GONE"]
    dask.config.set({"shop.currency": "EUR"})
    prices = da.zeros(4, chunks=2).map_blocks(shop.taxed)
    with distributed.Client(n_workers=1, dashboard_address="127.0.0.1:0") as client:
        print(client.submit(shop.surroundings).result())
        print(client.submit(subprocess.getoutput, "echo $REGION; cat rate.txt").result().split())
        print(client.submit(dask.config.get, "shop.currency").result())
        client.run(lambda: shop.STATE.update(visited=True))
        client.submit(Path("rate.txt").write_text, "8").result()
        print(Path("rate.txt").read_text(), prices.sum().compute())
        client.publish_dataset(prices=prices.persist(), override=True)
