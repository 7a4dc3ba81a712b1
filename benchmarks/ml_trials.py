"""`python -m benchmarks.ml_trials`: a trial's cost on Isthmus, beside Optuna's own storages, in turns."""

from __future__ import annotations

import argparse
import statistics
import tempfile
import time
from collections.abc import Callable
from functools import partial

import optuna
from optuna.storages.journal import JournalFileBackend, JournalStorage

import isthmus

from .rows import Row

Objective = Callable[[optuna.Trial], float]


def objective(trial: optuna.Trial) -> float:
    return sum(trial.suggest_float(name, -1, 1) ** 2 for name in "abcde")


def with_epochs(trial: optuna.Trial) -> float:
    loss = trial.suggest_float("x", 0, 1)
    for epoch in range(20):
        trial.report(loss + 1 / (1 + epoch), epoch)
        if trial.should_prune():
            raise optuna.TrialPruned
    return loss


def seconds_per_trial(
    run: Callable[..., None], function: Objective, kept_in: str, trials: int, folder: str | None
) -> float:
    with tempfile.TemporaryDirectory(dir=folder) as place:
        storage: str | JournalStorage | None = None
        if kept_in == "SQLite":
            storage = f"sqlite:///{place}/study.db"
        elif kept_in == "journal":
            storage = JournalStorage(JournalFileBackend(f"{place}/study.log"))
        # The random sampler costs next to nothing, so what remains is the cost of keeping the study.
        # With a seed, each way prunes the same trials.
        study = optuna.create_study(storage=storage, sampler=optuna.samplers.RandomSampler(seed=1))
        start = time.perf_counter()
        run(study, function, n_trials=trials)
        seconds = time.perf_counter() - start
        if [trial.state.name in ("COMPLETE", "PRUNED") for trial in study.trials] != [True] * trials:
            raise SystemExit("some trials are neither complete nor pruned")
    return seconds / trials


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--turns", type=int, default=5)
    parser.add_argument("--trials", type=int, default=100)
    parser.add_argument("--folder", help="where the database is; by default with the temporary files")
    given = parser.parse_args()
    optuna.logging.set_verbosity(optuna.logging.WARNING)
    with isthmus.Client(slots=2) as client:
        ours = partial(isthmus.ml.optimize, client=client)
        ways: dict[str, tuple[Callable[..., None], Objective, str]] = {
            "SQLite": (optuna.Study.optimize, objective, "SQLite"),
            "memory": (optuna.Study.optimize, objective, "memory"),
            "one": (partial(ours, n_jobs=1), objective, "memory"),
            "two": (partial(ours, n_jobs=2), objective, "memory"),
            "journal": (optuna.Study.optimize, with_epochs, "journal"),
            "epochs": (partial(ours, n_jobs=1), with_epochs, "memory"),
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
    Row(
        "a trial that reports each epoch", costs["epochs"], "ms", "Optuna's journal file", costs["journal"]
    ).report()


if __name__ == "__main__":
    main()
