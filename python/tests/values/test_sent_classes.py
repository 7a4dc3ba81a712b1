"""`put` warns if executors may have an earlier state of a class that it sends."""

from __future__ import annotations

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

SCRIPT = """
factor = 2

class Model:
    offset = 0

    def predict(self):
        return factor + self.offset
"""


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
