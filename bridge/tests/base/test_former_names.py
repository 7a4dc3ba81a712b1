"""Former names of modules load stored data, and nothing else uses them."""

from __future__ import annotations

import importlib
import pickle
import subprocess
import sys
from types import SimpleNamespace

import cloudpickle
import pytest

from isthmus_bridge.engines.celery import functions
from isthmus_bridge.engines.dask import whole_graphs
from isthmus_bridge.tasks import calls
from isthmus_bridge.values.hints import misfits


def run(code):
    subprocess.run([sys.executable, "-c", code], check=True)


def test_a_stored_pickle_loads_the_object_of_today():
    assert pickle.loads(b"cisthmus_bridge.calls\nput\n.") is calls.put
    # Its package has moved too, and its file must not be loaded a second time.
    assert pickle.loads(b"cisthmus_bridge.hints.misfits\nMisfit\n.") is misfits.Misfit


def test_a_new_pickle_has_the_name_of_today():
    assert b"isthmus_bridge.tasks.calls" in cloudpickle.dumps(calls.put)


def test_the_finder_invents_no_module():
    with pytest.raises(ModuleNotFoundError, match=r"isthmus_bridge\.tied\.nothing"):
        importlib.import_module("isthmus_bridge.tied.nothing")


def test_a_worker_without_the_client_does_not_get_an_empty_one():
    run("import sys, isthmus_bridge; assert sys.meta_path[-1].find_spec('isthmus') is None")


def stored_call(module, name):
    """A call of a backend, whose function is a stored pickle."""
    definition = calls.PICKLE, f"c{module}\n{name}\n.".encode(), ()
    return SimpleNamespace(function=SimpleNamespace(definition=definition))


@pytest.mark.parametrize("module", ["tied.celery_calls", "engines.celery.calls"])
def test_a_message_for_celery_is_recognised_by_both_names(module):
    assert functions.may_be_task(stored_call(f"isthmus_bridge.{module}", "Message"))
    assert not functions.may_be_task(stored_call("builtins", "len"))


@pytest.mark.parametrize("module", ["tied.dask_graphs", "engines.dask.whole_graphs"])
def test_a_graph_for_dask_is_recognised_by_both_names(module):
    assert whole_graphs.is_graph(stored_call(f"isthmus_bridge.{module}", "compute"))
    assert not whole_graphs.is_graph(stored_call("builtins", "len"))


def test_the_start_of_a_client_needs_no_former_name():
    run("""
import sys
from importlib.machinery import PathFinder
import isthmus._client.connection
from isthmus_bridge.base import released_names
assert not released_names.MOVED.keys() & sys.modules.keys()
later_finders = sys.meta_path[sys.meta_path.index(PathFinder) + 1 :]
assert released_names.__name__ in [type(finder).__module__ for finder in later_finders]
""")
