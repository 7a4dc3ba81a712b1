"""A `with` block of Swift has the settings that it would have in Python, and other calls do not see them."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from kit.interpreters import EACH_PYTHON

import isthmus_bridge

CHECK = """
from isthmus_bridge.executors.objects import blocks, scopes

def check(state, *makers):
    outside, inside = state(), []
    for make in makers:
        with make():
            inside.append(state())
    assert outside not in inside
    for step in (1, -1):
        opened = {}
        for number, make in enumerate(makers, 1):
            opened[number] = scopes.ROOT.run(lambda: blocks.Context(make(), 0, number, False))
            scopes.ROOT.run(opened[number].enter)
        for left in list(opened)[::step]:
            for number in opened:
                assert scopes.opened[number].run(state) == inside[number - 1], number
                assert scopes.ROOT.run(state) == outside, number
            scopes.ROOT.run(opened.pop(left).leave, None)
        assert scopes.ROOT.run(state) == outside
"""

STANDARD = """
import contextlib, decimal, os, threading, warnings
class Local(threading.local):
    def __init__(self):
        self.options = {"level": 0}
local = Local()
@contextlib.contextmanager
def level(number):
    folder = os.getcwd()
    with warnings.catch_warnings(), decimal.localcontext(decimal.Context(number)):
        warnings.simplefilter("error")
        os.chdir("/")
        local.options["level"] = local.added = number
        yield
        local.options["level"] = 0
        del local.added
        os.chdir(folder)
state = lambda: repr((vars(local), warnings.filters, decimal.getcontext().prec, os.getcwd()))
check(state, lambda: level(1), lambda: level(2))
"""

LIBRARIES = """
import dask, joblib, pandas, torch
from isthmus_bridge.executors.objects import copies
weights = torch.ones(1, 1, requires_grad=True)
def state():
    made = weights @ weights
    modes = made.requires_grad, made.is_inference(), made.dtype, torch.empty(1).device
    return modes, pandas.get_option("display.width"), dask.config.get("a", 0), joblib.Parallel().n_jobs
check(
    state, torch.no_grad, torch.inference_mode, torch.inference_mode, lambda: torch.set_grad_enabled(False),
    lambda: torch.autocast("cpu"), lambda: torch.device("meta"), lambda: dask.config.set(a=1),
    lambda: pandas.option_context("display.width", 7), lambda: joblib.parallel_config(n_jobs=3),
)
assert copies.reply(weights.bfloat16())[1].tolist() == [[1]]

import asyncio
from isthmus_bridge.executors.objects import overlaps, runners
async def infer():
    await asyncio.sleep(0)
    with torch.no_grad():
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    await asyncio.sleep(0)
warned = []
for _ in runners.Job(infer(), scopes.ROOT, None, None).__await__():
    overlaps.note_call()
    warned.append((bool(overlaps.with_modes), "mode" in overlaps._warned))
assert warned == [(False, False), (True, True), (True, True), (False, True)], warned
"""


def run(*command, folders=()):
    # The folder of the bridge also has the description of `_isthmus`, which serves as an empty module.
    path = os.pathsep.join(map(str, (Path(isthmus_bridge.__file__).parents[1], *folders)))
    subprocess.run(command, env=os.environ | {"PYTHONPATH": path}, check=True)


@pytest.mark.parametrize("python", EACH_PYTHON)
def test_settings_of_the_standard_library(python):
    run(python, "-c", CHECK + STANDARD)


@pytest.mark.needs("torch", "namespaces")
def test_settings_of_other_libraries():
    run("unshare", "-rn", sys.executable, "-c", CHECK + LIBRARIES, folders=[Path(sys.prefix, "torch")])
