"""Functions decorated with `@isthmus.task` still work as functions: in process pools and as methods."""

from __future__ import annotations

import inspect
import pickle
import subprocess
import sys
from pathlib import Path

import isthmus
from isthmus import Client

PROGRAM = """
import multiprocessing, sys, isthmus
from concurrent.futures import ProcessPoolExecutor

@isthmus.task(retries=2)
def clean(text):
    return text.strip()

class Shop:
    rate = 2
    @isthmus.task(retries=1)
    def price(self, number):
        return number * self.rate

if __name__ == "__main__":
    shop = Shop()
    shop.rate = 3
    for method in ("fork", "spawn"):
        with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
            calls = [pool.submit(clean, " a "), pool.submit(clean.options(timeout=9), " b ")]
            calls.append(pool.submit(shop.price, 5))
            print([call.result() for call in calls])
    with isthmus.Client(sys.argv[1]) as client:
        calls = [shop.price.submit(5), shop.price.options(retries=3).submit(5)]
        calls += [client.submit(shop.price, 5), client.submit(Shop.price, shop, 5)]
        calls += [client.submit(lambda: shop.price(5)), client.submit(clean, " 15")]
        print([int(call.result(60)) for call in calls])
        print(*shop.price.map([5, 6]), shop.price.delayed(5).compute())
"""


def test_pools_and_clusters_run_functions_and_methods(cluster: Client, tmp_path: Path) -> None:
    program = tmp_path / "program.py"
    program.write_text(PROGRAM)
    done = subprocess.run(
        [sys.executable, str(program), cluster.address], capture_output=True, text=True, check=False
    )
    pools = ["['a', 'b', 15]"] * 2
    assert done.stdout.splitlines() == [*pools, "[15, 15, 15, 15, 15, 15]", "15 18 15"], done.stderr


class Shop:
    @isthmus.task(retries=1)
    def price(self, number: int) -> int:
        return 2 * number


def test_decorated_methods_behave_like_methods() -> None:
    shop = Shop()
    assert shop.price == shop.price
    assert shop.price != Shop().price
    assert len({shop.price, shop.price}) == 1
    assert list(inspect.signature(shop.price).parameters) == ["number"]
    assert pickle.loads(pickle.dumps(shop.price))(4) == 8
