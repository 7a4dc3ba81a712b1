"""Functions that are sent once see the script as it is then, also in an executor that knows its classes."""

import subprocess
import sys

PROGRAM = """
import isthmus, optuna
class Model:
    def __call__(self, _):
        return RATE
def rate(_):
    return Model()(0)
def searched():
    study = optuna.create_study()
    isthmus.ml.optimize(study, rate, 1)
    return int(study.best_value)
with isthmus.Client(slots=1) as client:
    ways = searched, lambda: client.gang(rate, size=1)[0], lambda: [*isthmus.ml.map_batches(Model, [0])][0]
    for way in ways:
        RATE = 1
        print(client.submit(rate, 0).result())
        RATE = 2
        print(way())
"""


def test_a_changed_global_reaches_the_methods():
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False, timeout=120
    )
    assert done.stdout.split() == ["1", "2"] * 3, done.stderr
