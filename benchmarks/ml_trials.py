"""`python -m benchmarks.ml_trials`: a trial's cost on Isthmus, beside Optuna's own storages, in turns."""

from __future__ import annotations

import argparse
import statistics
import tempfile
import time
from collections.abc import Callable
from functools import partial

import optuna

import isthmus

from .rows import Row


def objective(trial: optuna.Trial) -> float:
    return sum(trial.suggest_float(name, -1, 1) ** 2 for name in "abcde")


def seconds_per_trial(run: Callable[..., None], has_database: bool, trials: int, folder: str | None) -> float:
    with tempfile.TemporaryDirectory(dir=folder) as place:
        storage = f"sqlite:///{place}/study.db" if has_database else None
        # The random sampler costs next to nothing, so what remains is the cost of keeping the study.
        study = optuna.create_study(storage=storage, sampler=optuna.samplers.RandomSampler())
        start = time.perf_counter()
        run(study, objective, n_trials=trials)
        seconds = time.perf_counter() - start
        if len(study.get_trials(states=[optuna.trial.TrialState.COMPLETE])) != trials:
            raise SystemExit("some trials are not complete")
    return seconds / trials


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=5)
    parser.add_argument("--trials", type=int, default=100)
    parser.add_argument("--folder", help="where the database is; by default with the temporary files")
    given = parser.parse_args()
    optuna.logging.set_verbosity(optuna.logging.WARNING)
    with isthmus.Client(slots=2) as client:
        ways: dict[str, tuple[Callable[..., None], bool]] = {
            "SQLite": (optuna.Study.optimize, True),
            "memory": (optuna.Study.optimize, False),
            "one": (partial(isthmus.ml.optimize, client=client, n_jobs=1), False),
            "two": (partial(isthmus.ml.optimize, client=client, n_jobs=2), False),
        }
        samples: dict[str, list[float]] = {name: [] for name in ways}
        for _ in range(given.turns + 1):
            for name, way in ways.items():
                samples[name].append(seconds_per_trial(*way, given.trials, given.folder))
    # The first turn starts processes and imports modules.
    costs = {name: 1e3 * statistics.median(found[1:]) for name, found in samples.items()}
    Row("a trial, one at a time", costs["one"], "ms", "Optuna with SQLite", costs["SQLite"]).report()
    Row("a trial, two at a time", costs["two"], "ms", "Optuna with SQLite", costs["SQLite"]).report()
    Row("a trial, beside a study in memory", costs["one"], "ms", "Optuna", costs["memory"]).report()


if __name__ == "__main__":
    main()
