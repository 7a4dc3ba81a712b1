"""Optuna's trials on a real cluster."""

import multiprocessing
import os
import pickle
import signal
import threading
import time
from unittest import mock

import joblib
import optuna
import pytest
from kit.ctrl_c import interruptible
from optuna.trial import TrialState

import isthmus
from isthmus.ml import _nearby
from isthmus.ml._optuna import switchboard


@pytest.fixture
def optimize(cluster):
    def run(objective, *args, study=None, client=cluster, **settings):
        study = study or optuna.create_study()
        isthmus.ml.optimize(study, objective, *args, client=client, **settings)
        return study

    return run


@pytest.fixture(params=["socket", "topics"])
def _either_way(request, monkeypatch):
    """A trial that is turned away at the socket uses the topics, like one on another machine."""
    if request.param == "topics":
        monkeypatch.setattr(_nearby, "CALLERS_MAX", 0)


def states(study):
    return [trial.state.name for trial in study.trials]


@pytest.mark.usefixtures("_either_way")
def test_one_job_gives_the_trials_of_optuna_itself(optimize):
    def objective(trial):
        x = trial.suggest_float("x", -5, 5)
        if trial.suggest_categorical("kind", ["a", None]):
            x += trial.suggest_int("n", 1, 64, log=True) / 64
        trial.set_user_attr("seen", (trial.number, trial.params))
        for step in range(3):
            trial.report(x * x + 1 / (1 + step), step)
            if trial.should_prune():
                raise optuna.TrialPruned
        return x * x

    here, there = (optuna.create_study(sampler=optuna.samplers.TPESampler(seed=1)) for _ in "ab")
    here.optimize(objective, 25)
    optimize(objective, 25, study=there, n_jobs=1)
    own, remote = (
        [(one.state, one.params, one.values, one.intermediate_values, one.user_attrs) for one in study.trials]
        for study in (here, there)
    )
    assert own == remote
    assert set(states(there)) == {"COMPLETE", "PRUNED"}


def test_trials_run_at_once_in_executors(optimize, cluster):
    meeting = cluster.counter(f"trials-{time.time_ns()}")

    def objective(trial):
        assert isinstance(trial, optuna.Trial)
        meeting.add(1)
        meeting.wait(2, timeout=200)
        return os.getpid(), trial.suggest_float("x", 0, 1)

    told = []
    study = optuna.create_study(directions=["minimize", "maximize"])
    optimize(objective, 12, study=study, callbacks=[lambda _, trial: told.append(trial.number)])
    assert sorted(told) == list(range(12))
    assert all(
        trial.values[0] != os.getpid() and trial.values[1] == trial.params["x"] for trial in study.trials
    )


def test_a_grid_and_a_trial_can_stop_the_study(optimize):
    grid = optuna.create_study(sampler=optuna.samplers.GridSampler({"n": [1, 2, 3]}))
    optimize(lambda trial: trial.suggest_int("n", 1, 3), study=grid)
    assert {trial.value for trial in grid.trials} == {1, 2, 3}

    def objective(trial):
        trial.study.set_user_attr("by", (trial.study.study_name, trial.study.direction.name))
        trial.study.stop()
        return 0

    study = optimize(objective)
    assert study.user_attrs == {"by": (study.study_name, "MINIMIZE")}


def test_a_slow_question_is_repeated_but_answered_once(optimize, monkeypatch):
    heard, hear, calls = threading.Semaphore(0), switchboard.Switchboard._hear, []
    monkeypatch.setattr(switchboard.Switchboard, "_hear", lambda *args: (hear(*args), heard.release()))

    class Pruner(optuna.pruners.BasePruner):
        def prune(self, study, trial):
            calls.append(trial.number)
            return len(calls) == 1 and all(heard.acquire(timeout=100) for _ in range(4))

    def objective(trial):
        with mock.patch("isthmus.ml._optuna.remote.REPEAT_SECONDS", 0.05):
            return 10 * trial.should_prune() + trial.should_prune()

    assert optimize(objective, 1, study=optuna.create_study(pruner=Pruner())).best_value == 10
    assert calls == [0, 0]


def test_a_trial_lends_its_slot_to_the_tasks_of_a_pruner(optimize):
    with isthmus.Client(slots=1) as client:

        class Pruner(optuna.pruners.BasePruner):
            def prune(self, study, trial):
                return client.submit(bool, 1).result(100)

        study = optuna.create_study(pruner=Pruner())
        assert optimize(lambda trial: trial.should_prune(), 1, study=study, client=client).best_value == 1


def test_a_trial_that_has_outlived_its_study_gets_an_error(optimize, cluster):
    def objective(trial):
        trial.set_user_attr("copy", pickle.dumps(trial))
        return 0

    copy = optimize(objective, 1).best_trial.user_attrs["copy"]
    with pytest.raises(RuntimeError, match="has ended"):
        cluster.submit(lambda: pickle.loads(copy).should_prune()).result(100)


def test_a_trial_can_be_passed_to_a_subtask(optimize):
    def objective(trial):
        return isthmus.current().submit(lambda copy: copy.suggest_int("n", 7, 7), trial).result()

    assert optimize(objective, 1).best_params == {"n": 7}


def test_studies_in_tasks_lend_their_slots(cluster):
    def search():
        study = optuna.create_study()
        isthmus.ml.optimize(study, lambda trial: trial.suggest_int("n", 3, 3), 2, n_jobs=1)
        return study.best_value

    assert [future.result(200) for future in [cluster.submit(search) for _ in range(2)]] == [3, 3]


@pytest.mark.parametrize("n_jobs", [1, 2])
def test_errors_are_raised_or_caught(optimize, n_jobs):
    study = optuna.create_study()
    with pytest.raises(ValueError, match="low"):
        optimize(lambda trial: trial.suggest_float("x", 1, 0), 9, study=study, n_jobs=n_jobs)
    assert set(states(study)) == {"FAIL"}
    study = optimize(lambda trial: [1, None][trial.number], 3, n_jobs=n_jobs, catch=IndexError)
    assert states(study) == ["COMPLETE", "FAIL", "FAIL"]


@pytest.mark.parametrize("place", ["objective", "callback", "sampler"])
def test_an_error_of_the_last_trial_is_raised(optimize, place):
    def check(here, trial):
        if (here, trial.number) == (place, 2):
            raise KeyError(place)
        return 0

    class Sampler(optuna.samplers.RandomSampler):
        def after_trial(self, study, trial, state, values):
            check("sampler", trial)

    study, callbacks = optuna.create_study(sampler=Sampler()), [lambda _, trial: check("callback", trial)]
    with pytest.raises(KeyError, match=place):
        optimize(lambda trial: check("objective", trial), 3, study=study, n_jobs=2, callbacks=callbacks)


@pytest.mark.parametrize("backend", ["threading", "loky", "fork"])
@pytest.mark.usefixtures("_either_way")
def test_a_trial_works_in_the_threads_and_children_of_its_task(optimize, backend):
    def objective(trial):
        def report(step):
            trial.report(step + trial.suggest_int("n", 7, 7), step)

        report(0)
        if backend == "fork":
            for step in (1, 2):
                child = multiprocessing.get_context("fork").Process(target=report, args=[step])
                child.start()
                child.join()
        else:
            joblib.Parallel(2, backend)(map(joblib.delayed(report), (1, 2)))
        report(3)
        return 0

    assert optimize(objective, 1).best_trial.intermediate_values == {0: 7, 1: 8, 2: 9, 3: 10}


def test_callbacks_belong_to_the_task_that_runs_the_study(cluster):
    def search():
        seen = set()
        callbacks = [lambda *_: seen.add(isthmus.get_task().task_id)]
        isthmus.ml.optimize(optuna.create_study(), lambda _: 0, 2, n_jobs=2, callbacks=callbacks)
        return seen

    future = cluster.options(mode="thread", concurrency=2).submit(search)
    assert future.result(200) == {future.task_id}


def test_pruning_causes_no_retry(optimize, cluster):
    def objective(trial):
        trial.set_user_attr("attempt", isthmus.get_task().attempt)
        raise optuna.TrialPruned

    (trial,) = optimize(objective, 1, client=cluster.options(retries=2)).trials
    assert (trial.state, trial.user_attrs) == (TrialState.PRUNED, {"attempt": 1})


def test_a_killed_trial_runs_again_with_its_parameters(optimize):
    def objective(trial):
        x = trial.suggest_float("x", 0, 1)
        trial.report(x, 0)
        if isthmus.get_task().attempt == 1:
            trial.set_user_attr("first", x)
            os.kill(os.getpid(), signal.SIGKILL)
        return x

    (trial,) = optimize(objective, 1).trials
    assert trial.value == trial.user_attrs["first"]


def test_a_lost_trial_fails_and_the_study_goes_on(optimize, cluster):
    once = cluster.options(idempotent=False)
    study = optimize(lambda trial: trial.number or os.kill(os.getpid(), signal.SIGKILL), 3, client=once)
    assert states(study) == ["FAIL", "COMPLETE", "COMPLETE"]


@pytest.mark.parametrize("n_jobs", [1, 2])
def test_ctrl_c_leaves_no_trial_running(optimize, cluster, n_jobs):
    study, pid = optuna.create_study(), os.getpid()

    def objective(trial):
        trial.suggest_float("x", 0, 1)
        if trial.number == n_jobs - 1:
            os.kill(pid, signal.SIGINT)
        time.sleep(1000)

    with interruptible(), pytest.raises(KeyboardInterrupt):
        optimize(objective, study=study, n_jobs=n_jobs)
    assert states(study) == ["FAIL"] * n_jobs
    assert cluster.submit(abs, -1).result(100) == 1


def test_bad_arguments_start_no_trial(optimize):
    study, lock = optuna.create_study(), threading.Lock()
    with pytest.raises(isthmus.NotSerializable, match="lock"):
        optimize(lambda _: lock.locked(), 1, study=study)
    with pytest.raises(ValueError, match="n_jobs"):
        optimize(id, 1, study=study, n_jobs=0)
    with pytest.raises(TypeError, match="objective"):
        optimize(None, 1, study=study)
    assert not study.trials
