"""`python -m benchmarks.ml_joblib`: joblib on Isthmus beside loky. They take turns, with equal processes."""

from __future__ import annotations

import argparse
import os
import statistics
import time
from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np
from joblib import Parallel, delayed, parallel_config
from sklearn.datasets import load_digits
from sklearn.model_selection import GridSearchCV
from sklearn.svm import SVC

import isthmus

from .rows import Row


def calls(count: int, argument: Any, batch_size: int | str) -> Any:
    return Parallel(-1, batch_size=batch_size)(delayed(len)(argument) for _ in range(count))


def search() -> Any:
    grid = {"C": [0.1, 1, 10], "gamma": [1e-4, 1e-3]}
    fitted = GridSearchCV(SVC(), grid, cv=3, n_jobs=-1).fit(*load_digits(return_X_y=True))
    return list(fitted.cv_results_["mean_test_score"])


def compare(client: isthmus.Client, name: str, work: Callable[[], Any], turns: int) -> None:
    scopes: list[Any] = [partial(isthmus.ml.joblib, client), partial(parallel_config, backend="loky")]
    samples: list[list[float]] = [[], []]
    for _ in range(turns + 1):
        values = []
        for scope, found in zip(scopes, samples, strict=True):
            with scope():
                start = time.perf_counter()
                values.append(work())
                found.append(time.perf_counter() - start)
        if values[0] != values[1]:
            raise SystemExit(f"{name}: the results differ")
    # The first turn starts processes and imports modules.
    own, loky = (statistics.median(found[1:]) for found in samples)
    Row(f"joblib, {name}", 1e3 * own, "ms", "loky", 1e3 * loky).report()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=7)
    turns = parser.parse_args().turns
    array = np.ones(12_500_000)
    with isthmus.Client(slots=len(os.sched_getaffinity(0))) as client:
        compare(client, "2,000 calls, no batching", partial(calls, 2000, "", 1), turns)
        compare(client, "20,000 calls, automatic batches", partial(calls, 20_000, "", "auto"), turns)
        compare(client, "500 calls with 100 MB, no batching", partial(calls, 500, array, 1), turns)
        compare(client, "`GridSearchCV`, 18 fits", search, turns)


if __name__ == "__main__":
    main()
