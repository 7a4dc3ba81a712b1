"""The client warns if executors may have an earlier state of a class in the value of a future."""

from __future__ import annotations

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT
from kit.cluster import eventually

from isthmus import Client
from isthmus._values.pickling import changed_classes

SCRIPT = """
factor = 2

class Model:
    offset = 0

    def predict(self):
        return factor + self.offset
"""


@pytest.fixture
def cluster():
    """A shared client would report the classes of earlier tests."""
    with Client(slots=2) as client:
        yield client


def predict(cluster, model):
    return cluster.submit(lambda model: model.predict(), model).result(WAIT)


@pytest.mark.parametrize("is_put_first", [False, True])
@pytest.mark.parametrize("change", ["factor = 3", "Model.offset = 1"])
def test_a_changed_class_in_a_value_of_put_is_reported_once(cluster, caplog, is_put_first, change):
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    model = script["Model"]
    assert predict(cluster, cluster.put(model()) if is_put_first else model()) == 2
    assert predict(cluster, cluster.put(model())) == 2
    exec(change, script)
    assert predict(cluster, cluster.put_argument(model())) == 3
    assert "has changed" not in caplog.text
    cluster.put(model())
    cluster.put(model())
    assert caplog.text.count("the class Model, or a global that its methods use, has changed") == 1


@pytest.mark.parametrize("origin", ["put", "result"])
@pytest.mark.parametrize("change", ["factor = 3", "Model.offset = 1"])
def test_a_change_after_a_future_got_its_value_is_reported_once(cluster, caplog, origin, change):
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    model = script["Model"]
    future = cluster.put(model()) if origin == "put" else cluster.submit(model)
    assert predict(cluster, future) == 2
    assert "has changed" not in caplog.text
    exec(change, script)
    eventually(
        lambda: predict(cluster, future) and "has changed since it was sent" in caplog.text, "a warning"
    )
    predict(cluster, future)
    assert caplog.text.count("has changed since it was sent") == 1


@pytest.mark.parametrize("is_array", [False, True])
def test_a_change_right_after_a_comparison_is_reported(cluster, caplog, monkeypatch, is_array):
    # On a busy machine, a single comparison can take long enough to earn a pause.
    monkeypatch.setattr(changed_classes, "_PAUSES_OWED_SECONDS", 3600)
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    script["factor"] = factor = np.zeros(3) if is_array else [0]
    future = cluster.put(script["Model"]())
    for _ in range(2):
        cluster.submit(id, future)
    assert "has changed" not in caplog.text
    factor[0] = 1
    cluster.submit(id, future)
    assert "has changed since it was sent" in caplog.text


def test_a_call_that_has_the_changed_class_itself_is_not_reported(cluster, caplog):
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    future = cluster.put(10)
    for script["factor"] in range(4):
        task = cluster.submit(lambda model, more: model.predict() + more, script["Model"](), future)
        assert task.result(WAIT) == 10 + script["factor"]
    assert "has changed" not in caplog.text


def test_a_class_that_changes_before_the_first_future_and_is_sent_again_is_not_reported(cluster, caplog):
    script = {"__name__": "__main__"}
    exec(SCRIPT, script)
    assert predict(cluster, script["Model"]()) == 2
    script["factor"] = 3
    task = cluster.submit(lambda model, more: model.predict() + more, script["Model"](), cluster.put(10))
    assert task.result(WAIT) == 13
    assert "has changed" not in caplog.text
