"""A task sees the classes and the numbers of a script as they were at its submission."""

from __future__ import annotations

import gc
import os

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

from isthmus import Client
from isthmus._values.pickling import changed_classes

SCRIPT = """
factor = 2

class Model:
    offset = 0

    def predict(self):
        return factor + self.offset
"""


@pytest.fixture(scope="module")
def cluster():
    with Client(slots=1) as client:
        yield client


def predict(cluster, model):
    return cluster.submit(lambda model: model.predict(), model).result(WAIT)


def new_script():
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    return script


@pytest.mark.parametrize("origin", ["put", "result"])
@pytest.mark.parametrize("change", ["factor = 3", "Model.offset = 1"])
def test_a_task_sees_the_class_of_a_value_as_it_is_at_the_submission(cluster, origin, change):
    script = new_script()
    make = cluster.submit if origin == "result" else lambda model: cluster.put(model())
    earlier = make(script["Model"])
    assert predict(cluster, earlier) == 2
    exec(change, script)
    assert [predict(cluster, future) for future in (make(script["Model"]), earlier)] == [3, 3]
    exec("factor, Model.offset = 2, 0", script)
    assert list(cluster.map(lambda model: model.predict(), [earlier] * 3)) == [2] * 3


@pytest.mark.parametrize("is_array", [False, True])
def test_a_change_right_after_a_comparison_counts(cluster, monkeypatch, is_array):
    # On a busy machine, a single comparison can take long enough to earn a pause.
    monkeypatch.setattr(changed_classes, "_PAUSES_OWED_SECONDS", 3600)
    script = new_script()
    exec("Model.predict = lambda self: factor[0]", script)
    script["factor"] = factor = np.zeros(3) if is_array else [0]
    future = cluster.put(script["Model"]())
    assert [predict(cluster, future) for _ in range(2)] == [0, 0]
    factor[0] = 1
    assert predict(cluster, future) == 1


def test_a_change_counts_after_a_long_loop_of_calls(cluster, monkeypatch):
    # This is the state in which comparisons have used up their time.
    monkeypatch.setattr(changed_classes, "_PAUSES_OWED_SECONDS", -float("inf"))
    script = new_script()
    future = cluster.put(script["Model"]())
    assert predict(cluster, future) == 2
    script["factor"] = 3
    assert predict(cluster, future) == 3


def test_a_change_of_a_class_that_a_function_has_defined_counts(cluster):
    class Local:
        offset = 1

        def predict(self):
            return self.offset

    assert predict(cluster, cluster.put(Local())) == 1
    Local.offset = 2
    assert predict(cluster, cluster.put(Local())) == 2


def test_a_pool_that_grows_keeps_the_classes_of_its_creation():
    script = new_script()

    class Holder:
        def __init__(self, model):
            self.model = model

        def predict(self):
            return self.model.predict(), os.getpid()

    with Client(slots=2) as client:
        future = client.put(script["Model"]())
        script["factor"] = 3
        with client.actor_pool(Holder, future, size=1) as pool:
            pool.ready(WAIT)
            script["factor"] = 4
            pool.resize(2)
            answers = {actor.predict().result(WAIT) for actor in pool.actors}
    assert [prediction for prediction, _ in answers] == [3, 3]


def test_an_executor_drops_the_classes_that_the_script_has_defined_again(cluster):
    def alive():
        gc.collect()
        return sum(kind.__name__ == "Derived" for kind in object.__subclasses__())

    script = new_script()
    for _ in range(10):
        exec("class Derived:\n    def __init__(self):\n        super().__init__()", script)
        cluster.submit(id, script["Derived"]).result(WAIT)
    assert cluster.submit(alive).result(WAIT) <= 2
