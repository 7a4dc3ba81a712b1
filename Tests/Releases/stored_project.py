"""The files and packages that stored_code.py, stored_fingerprints.py and stored_inputs.py use on workers.

They are texts, so that no worker can import them from this checkout. They are part of stored fingerprints,
and never change.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from kit.wheels import settings, wheel

if TYPE_CHECKING:
    from kit.cluster import Cluster

ORDERS = """
import os, pathlib
import isthmus, rates, units

def label(amount):
    import small, tiny
    return f"{plain_label(amount)} small={small.__version__} tiny={tiny.__version__}"

def plain_label(amount):
    currency = pathlib.Path(__file__).with_name("currency.txt").read_text()
    town = pathlib.Path("town.txt").read_text()
    return f"{amount * rates.FACTOR} {currency}/{units.NAME} {town} {os.environ['EDITION']}"

def report(amount):
    isthmus.report_progress(1, 2, "half")
    return label(amount)

def post(queue, amount):
    queue.put(label(amount)).result()
"""
DRAWS = """
import dataclasses, os
import rates

@dataclasses.dataclass
class Ticket:
    number: str

def by_import():
    return Ticket(os.urandom(rates.FACTOR).hex())

def by_file():
    with open("town.txt") as file:
        return file.read() + os.urandom(8).hex()
"""
#: It imports through a pickle, because with `import_module` the names of unrelated modules would count too.
PLUGINS = r"""
import os, pickle

def by_name(name):
    return pickle.loads(f"c{name}\nNAME\n.".encode()) + os.urandom(8).hex()
"""
FILES = {
    "shop/__init__.py": "",
    "shop/orders.py": ORDERS,
    "shop/draws.py": DRAWS,
    "shop/currency.txt": "EUR",
    "plugins.py": PLUGINS,
    "rates.py": "FACTOR = 10\n",
    "config/plugin.py": "NAME = 'first'\n",
    "config/units.py": "NAME = 'kg'\n",
    "config/town.txt": "Corinth",
    "pyproject.toml": '[project]\nname = "shop"\nversion = "1"\ndependencies = ["tiny==1"]\n',
}
#: The state of a database or a pattern has the times of its files, which no copy keeps. So the database is
#: empty, and the pattern matches nothing.
INPUTS = {"town.txt": "Corinth", "prices.txt": "12", "inbox/first": "", "parts/notes.txt": "", "empty.db": ""}


def write_project(folder: Path, files: dict[str, str] = FILES) -> Path:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def offer_packages(cluster: Cluster) -> None:
    """A worker that lost the pinned versions would install the newer ones."""
    wheels = cluster.directory / "wheels"
    cluster.environment |= settings(wheels, cluster.directory / "caches")
    for name in ("small", "tiny"):
        for version in ("1", "2"):
            wheel(wheels, name, version)


def offer_inputs(cluster: Cluster) -> Path:
    """Returns the folder in which the cluster's processes start, since stored paths must be relative."""
    folder = write_project(cluster.directory / "inputs", INPUTS)
    cluster.prefix = "env", "-C", str(folder)
    cluster.environment["SHOP_REGION"] = "north"
    return folder
