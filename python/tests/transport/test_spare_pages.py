"""A client over TCP fills the pages of a value again only when nobody holds them."""

from __future__ import annotations

import gc
import os
import pickle
import random
import weakref
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
from kit.cluster import eventually

from isthmus._base import limits
from isthmus._transport import mappings, memory
from isthmus._transport.spare_pool import SparePool
from isthmus_bridge.base import machine

SIZE = (4 << 20) + 123
#: Each gives the only holder of a value, which `bytes` can read.
HOLDERS = [
    lambda view: view[5:9],
    lambda view: view.toreadonly(),
    lambda view: view.obj,
    pickle.PickleBuffer,
    lambda view: np.frombuffer(view, np.uint8)[::1000],
    lambda view: pickle.loads(
        pickle.dumps(np.empty(SIZE, np.uint8), 5, buffer_callback=[].append), buffers=[view]
    ),
]

pytestmark = pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")


@pytest.fixture(autouse=True)
def own_spares(monkeypatch):
    monkeypatch.setattr(limits, "SPARE_SEGMENT_IDLE_SECONDS", 3600)
    monkeypatch.setattr(memory, "_spares", SparePool())
    # The first value of a size is not kept.
    memory.allocate(SIZE)
    yield
    memory._spares._kept.clear()


def filled(number):
    view = memory.allocate(SIZE)
    np.frombuffer(view, np.uint8).fill(number)
    return view


def test_no_byte_of_a_longer_value_remains():
    filled(7)
    shorter = memory.allocate(SIZE - 100)
    assert shorter[-1] == 7
    assert len(shorter.obj) == SIZE - 100
    assert not any(memory._spares._kept[0].memory[SIZE - 100 : SIZE])


def test_the_pages_of_a_dropped_value_are_filled_again():
    filled(7)
    assert memory.allocate(SIZE)[-1] == 7
    assert memory.allocate(SIZE - 1)[-1] == 7


@pytest.mark.parametrize("seed", range(3))
def test_every_holder_keeps_its_bytes(seed):
    chance = random.Random(seed)
    held = []
    addresses = set()
    for number in range(1, 60):
        view = filled(number)
        addresses.add(mappings.address(view))
        held.append((chance.choice(HOLDERS)(view), number))
        del view
        assert all(np.asarray(memoryview(holder))[0] == own for holder, own in held)
        held = [one for one in held if chance.random() < 0.7]
    assert len(addresses) < 30


def test_a_finalizer_in_a_cycle_still_has_its_bytes():
    class Saving:
        def __del__(self):
            filled(2)
            saved.append(self.view[-1])

    saved = []
    saving = Saving()
    saving.view = filled(1)
    saving.cycle = saving
    del saving
    gc.collect()
    assert saved == [1]


def test_threads_never_get_the_same_pages():
    def check(number):
        return all((np.frombuffer(filled(number), np.uint8) == number).all() for _ in range(30))

    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(check, range(4)))


def test_a_forked_child_keeps_its_bytes():
    view = filled(1)
    reader, writer = os.pipe()
    if not (child := os.fork()):
        os.read(reader, 1)
        os._exit(view[-1])
    del view
    assert memory.allocate(SIZE)[-1] == 1
    filled(2)
    os.write(writer, b"x")
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 1
    os.close(reader)
    os.close(writer)


def test_a_received_value_in_the_pages_of_a_snapshot_is_copied_again():
    constant = memory.snapshot(bytearray(SIZE))
    assert memory.snapshot(constant) is constant
    del constant
    received = filled(1)
    copy = memory.snapshot(received)
    received[0] = 2
    assert copy[0] == 1


@pytest.mark.parametrize("why", ["idle", "short"])
def test_pages_are_given_up_and_their_holder_keeps_them(monkeypatch, why):
    view = filled(3)
    pages = weakref.ref(memory._spares._kept[0].memory.obj)
    if why == "idle":
        monkeypatch.setattr(limits, "SPARE_SEGMENT_IDLE_SECONDS", 0)
    else:
        monkeypatch.setattr(machine, "available_bytes", lambda: SIZE)
    eventually(lambda: not memory._spares._kept, "the pages are given up")
    assert view[-1] == 3
    del view
    eventually(lambda: pages() is None, "the pages are unmapped")
