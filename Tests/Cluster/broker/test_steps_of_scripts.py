"""A job whose steps use the classes of a script goes on in a later run of that script."""

from __future__ import annotations

import subprocess
import sys

import pytest
from kit.cluster import DEADLINE_SECONDS, descendants_of, eventually, is_alive
from kit.state import lines

SCRIPT = """
import dataclasses, enum, pathlib, sys, time, typing
import isthmus, pydantic

class Size(enum.Enum):
    LARGE = 2

class Item(typing.NamedTuple):
    price: int
    size: Size

class Customer(pydantic.BaseModel):
    name: str

@dataclasses.dataclass
class Receipt:
    total: int
    customer: Customer

class Declined(Exception):
    pass

def charge(items, customer, tags=[]):
    with open("log", "a") as log:
        print("charge", file=log)
    return Receipt(sum(item.price for item in items), customer)

def decline(receipt):
    raise Declined(receipt)

def ship(receipt):
    pathlib.Path("shipping").touch()
    while not pathlib.Path("gate").exists():
        time.sleep(0.01)
    assert type(receipt) is Receipt and receipt == Receipt(7, Customer(name="Ada"))
    return receipt

def shopping():
    return [Item(3, Size.LARGE), Item(4, Size.LARGE)], Customer(name="Ada")

def order(*arguments):
    items, customer = arguments or shopping()
    assert type(items[0]) is Item and items[0].size is Size.LARGE and customer == Customer(name="Ada")
    receipt = isthmus.step("charge", charge, items, customer).result()
    assert isinstance(receipt, Receipt) and receipt == Receipt(7, customer)
    try:
        isthmus.step("decline", decline, receipt).result()
    except Declined as error:
        assert error.args == (receipt,)
    shipped = isthmus.step("ship", ship, receipt).result()
    assert shipped == receipt
    isthmus.sleep("cool off", 3600 if UPDATES else 0)
    return shipped

UPDATES = sys.argv[1] == "update"
with isthmus.Client(state="state", slots=2) as client:
    # A job with the classes of a script among its arguments cannot be updated.
    job = client.enqueue(order, *(() if UPDATES else shopping()), key="cart", keep_key=3600)
    if UPDATES and not job.is_new:
        # The job then has the classes of this run, and its recorded steps those of the first.
        while job.status().state != "scheduled":
            assert not job.status().ended, job.result()
            time.sleep(0.01)
        assert client.find_jobs().update(order).changed == 1
        job.run_now()
    receipt = job.result()
    print(job.is_new, isinstance(receipt, Receipt), receipt == Receipt(7, Customer(name="Ada")))
"""


@pytest.mark.parametrize("definition", ["keep", "update"])
def test_a_job_with_the_classes_of_a_script_resumes_after_a_kill(tmp_path, definition):
    (tmp_path / "shop.py").write_text(SCRIPT)
    command = [sys.executable, "shop.py", definition]
    with subprocess.Popen(command, cwd=tmp_path) as first:
        try:
            eventually(lambda: (tmp_path / "shipping").exists() or first.poll(), "the last step runs")
            assert first.poll() is None
            children = descendants_of(first.pid)
        finally:
            first.kill()
    eventually(lambda: not any(map(is_alive, children)), "the cluster ends with the script")
    (tmp_path / "gate").touch()
    told = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=DEADLINE_SECONDS)
    assert told.split() == ["False", "True", "True"]
    assert lines(tmp_path / "log") == ["charge"]
