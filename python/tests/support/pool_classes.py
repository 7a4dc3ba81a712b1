"""Classes for the tests of pools. Each member imports this module in a new process, so it must stay light."""

import os
import time


def wait_for(path):
    while not path.exists():
        time.sleep(0.002)


class Model:
    """While the file `hold` exists, constructors wait."""

    def __init__(self, version=1, hold=None):
        while hold is not None and hold.exists():
            time.sleep(0.002)
        if version == 0:
            os._exit(3)
        if version < 0:
            raise OSError("no such weights")
        self.version, self.batches = version, []

    def run(self, function, *args):
        return function(*args)

    def about(self):
        return self.version, os.getpid()

    def hold(self, gate):
        gate.with_suffix(".began").write_text(str(os.getpid()))
        wait_for(gate)
        return self.about()

    def count(self, end):
        yield from range(end)

    def inverse(self, values, scale=None):
        self.batches.append(list(values))
        return [one / value for value, one in zip(values, scale or [1] * len(values), strict=True)]

    def each(self, functions):
        self.batches.append(len(functions))
        return [function() for function in functions]

    def whole(self, functions):
        return functions[0](len(functions))

    def doubled(self, arrays):
        import numpy as np

        for array in arrays:
            array[:] *= 2
        return np.stack(arrays)

    def seen(self):
        batches, self.batches = self.batches, []
        return batches


class Asynchronous:
    async def sizes(self, values):
        return [len(values)] * len(values)


class Keywords:
    def __init__(self, **given):
        self.given = given

    def all(self):
        return self.given


class Unreadable:
    def __reduce__(self):
        return int, ("no number",)
