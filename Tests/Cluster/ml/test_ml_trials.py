"""Optuna and joblib on a cluster whose workers are processes of their own."""

from __future__ import annotations

import os
import signal
import time

import joblib
import optuna
from kit.cluster import Cluster, eventually

import isthmus


def test_a_killed_worker_leaves_no_trial_running(cluster: Cluster) -> None:
    cluster.scheduler()
    workers = {cluster.worker(name=name).pid for name in ("one", "two")}
    cluster.expected_dead |= {"one", "two"}

    def objective(trial):
        x = trial.suggest_float("x", 0, 1)
        if trial.number == 1 and "first" not in trial.user_attrs:
            trial.set_user_attr("first", x)
            assert os.getppid() in workers
            os.kill(os.getppid(), signal.SIGKILL)
            time.sleep(60)
        return x

    study = optuna.create_study()
    isthmus.ml.optimize(study, objective, 4, client=cluster.client())
    assert [trial.state.name for trial in study.trials] == ["COMPLETE"] * 4
    assert study.trials[1].value == study.trials[1].user_attrs["first"]
    eventually(lambda: any(cluster.processes[name].poll() for name in ("one", "two")), "a worker has ended")


def test_all_jobs_are_the_slots_of_the_workers(cluster: Cluster) -> None:
    cluster.scheduler()
    cluster.worker(slots=3)
    with isthmus.ml.joblib(cluster.client()):
        assert joblib.effective_n_jobs(-1) == 3
        assert joblib.Parallel(-1)(joblib.delayed(abs)(-n) for n in range(9)) == list(range(9))
