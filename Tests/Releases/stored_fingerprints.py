"""A user's script whose cached tasks reach shipped code and packages: `SCRIPT ADDRESS PROJECT`.

It prints a random value for each call, and whether that was a hit. The code of its functions and classes is
part of the stored keys, and never changes.
"""

import importlib
import os
import sys

import isthmus


class Lot:
    def __repr__(self):
        return f"Lot({self.number})"


def of_script():
    lot = Lot()
    lot.number = os.urandom(8).hex()
    return lot


def of_package():
    import small

    return small.__version__, os.urandom(8).hex()


def show(client, function, *arguments):
    future = client.options(cache="cached/").submit(function, *arguments)
    print(function.__name__, future.result(), "hit" if future.outcome.detail == "cached" else "miss")


if __name__ == "__main__":
    address, folder = sys.argv[1:]
    sys.path.append(folder)
    draws, plugins = map(importlib.import_module, ("shop.draws", "plugins"))
    modules = [f"{folder}/shop", f"{folder}/rates.py", f"{folder}/plugins.py"]
    with isthmus.Client(
        address, py_modules=modules, working_dir=f"{folder}/config", env={"A": "b"}
    ) as client:
        show(client, of_script)
        show(client, draws.by_import)
        show(client, draws.by_file)
        show(client, plugins.by_name, "plugin")
    with isthmus.Client(address, packages=["small==1"]) as client:
        show(client, of_package)
