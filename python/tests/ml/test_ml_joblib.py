"""joblib and scikit-learn on a real cluster."""

import os
import signal
import subprocess
import sys
import threading
import time
from multiprocessing import TimeoutError as JoblibTimeout
from types import SimpleNamespace

import numpy as np
import pytest
from joblib import Parallel, delayed
from joblib.externals.loky import get_reusable_executor
from joblib.parallel import get_active_backend
from kit.ctrl_c import interruptible

import isthmus


@pytest.fixture(autouse=True)
def scope(cluster):
    with isthmus.ml.joblib(cluster):
        yield


@pytest.mark.parametrize("batch_size", ["auto", 1])
def test_calls_run_on_the_cluster_in_order(batch_size):
    found = Parallel(-1, batch_size=batch_size)(delayed(lambda n: (n, os.getpid()))(n) for n in range(300))
    assert [n for n, _ in found] == list(range(300))
    assert os.getpid() not in {pid for _, pid in found}


def test_a_large_argument_is_sent_once_per_call(cluster, monkeypatch):
    sent, put = [], type(cluster).put
    monkeypatch.setattr(type(cluster), "put", lambda self, value: sent.append(1) or put(self, value))
    array = np.zeros(300_000)
    with Parallel(2) as parallel:
        for number in (1, 2):
            array[0] = number
            calls = (delayed(lambda a, b: a[0] + b["x"][0])(array, b={"x": array}) for _ in range(9))
            assert parallel(calls) == [2 * number] * 9
            assert len(sent) == number


def test_objects_and_functions_with_large_parts_are_sent_once(cluster, monkeypatch):
    class Model:
        def __init__(self):
            self.weights = np.ones(100_000)

        def weigh(self, n):
            return self.weights[n]

    sent, put = [], type(cluster).put
    monkeypatch.setattr(type(cluster), "put", lambda self, value: sent.append(value) or put(self, value))
    model = Model()

    def captures(n):
        return model.weights[n]

    assert Parallel(2)(delayed(model.weigh)(n) for n in range(9)) == [1] * 9
    assert Parallel(2)(delayed(Model.weigh)(model, n) for n in range(9)) == [1] * 9
    assert Parallel(2, batch_size=100)(delayed(captures)(n) for n in range(400)) == [1] * 400
    assert sent == [model, model, captures]


def test_an_initializer_runs_once_in_each_executor(cluster):
    def note(word):
        sys.modules["builtins"].__dict__.setdefault("noted_by_joblib", []).append(word)

    word = time.time_ns()
    with isthmus.ml.joblib(cluster, initializer=note, initargs=(word,)):
        seen = Parallel(2)(delayed(lambda: sys.modules["builtins"].noted_by_joblib)() for _ in range(9))
    assert [words.count(word) for words in seen] == [1] * 9


def test_inner_threads_are_limited_for_the_block(cluster):
    def threads():
        from threadpoolctl import threadpool_info

        return os.environ["OMP_NUM_THREADS"], {pool["num_threads"] for pool in threadpool_info()}

    with isthmus.ml.joblib(cluster, inner_max_num_threads=3):
        assert Parallel(2)([delayed(lambda _: threads())(np.ones(1))]) == [("3", {3})]
    assert Parallel(2)([delayed(os.getenv)("OMP_NUM_THREADS")]) == [
        cluster.submit(os.getenv, "OMP_NUM_THREADS").result()
    ]


def test_generators_may_overlap():
    first, second = (Parallel(2, return_as="generator")(delayed(abs)(-n) for n in range(30)) for _ in "ab")
    assert list(zip(first, second, strict=True)) == [(n, n) for n in range(30)]


def test_nested_calls_use_threads():
    assert Parallel(2)([delayed(lambda: type(get_active_backend()[0]).__name__)()]) == ["ThreadingBackend"]


def test_tasks_that_use_joblib_lend_their_slots(cluster):
    def outer():
        with isthmus.ml.joblib():
            return Parallel(2)(delayed(abs)(-n) for n in range(5))

    futures = [cluster.submit(outer) for _ in range(2)]
    assert [future.result(100) for future in futures] == [list(range(5))] * 2


def test_errors_are_raised():
    with pytest.raises(ZeroDivisionError):
        Parallel(2)(delayed(divmod)(1, 20 - n) for n in range(40))
    with pytest.raises(isthmus.NotSerializable, match="argument 1 of id: lock"):
        Parallel(2)(delayed(id)(threading.Lock() if n == 20 else n) for n in range(40))


def test_a_timeout_frees_the_slots(cluster):
    with pytest.raises(JoblibTimeout):
        Parallel(2, timeout=0.2)(delayed(time.sleep)(1000) for _ in range(8))
    assert cluster.submit(abs, -1).result(100) == 1


def test_ctrl_c_frees_the_slots(cluster):
    def interrupt(pid):
        os.kill(pid, signal.SIGINT)
        time.sleep(1000)

    with interruptible(), pytest.raises(KeyboardInterrupt):
        Parallel(2)([delayed(time.sleep)(1000), delayed(interrupt)(os.getpid())])
    assert cluster.submit(abs, -1).result(100) == 1


@pytest.mark.parametrize("first", ["import joblib", "pass"])
def test_the_name_is_registered_without_importing_joblib(first):
    program = f"""
import sys; {first}
had = "joblib" in sys.modules
import isthmus
assert had == ("joblib" in sys.modules)
import joblib
with joblib.parallel_config(backend="isthmus", slots=7):
    print(joblib.effective_n_jobs(-1))
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "7\n"


def test_a_search_has_the_scores_of_one_process():
    from sklearn.datasets import load_digits
    from sklearn.model_selection import GridSearchCV
    from sklearn.svm import SVC

    data = load_digits(n_class=3, return_X_y=True)
    here, there = (GridSearchCV(SVC(), {"C": [0.01, 1]}, n_jobs=jobs).fit(*data) for jobs in (1, -1))
    assert list(here.cv_results_["mean_test_score"]) == list(there.cv_results_["mean_test_score"])


def test_a_failed_call_leaves_no_batches_for_the_next():
    # joblib cuts batches for all jobs at once, and sends only the first of them ahead.
    with Parallel(4, batch_size=1, pre_dispatch=1) as parallel:
        with pytest.raises(ZeroDivisionError):
            parallel(delayed(divmod)(1, n) for n in (1, 0, 1, 1, 1))
        assert parallel(delayed(abs)(n) for n in range(3)) == [0, 1, 2]


def test_prints_and_warnings_of_calls_are_shown(capsys):
    def talk(number):
        print(f"call {number}")
        __import__("warnings").warn(f"trouble {number}", stacklevel=1)

    Parallel(2)(delayed(talk)(number) for number in range(2))
    output = capsys.readouterr()
    assert sorted(output.out.splitlines()) == ["call 0", "call 1"]
    assert "trouble 1" in output.err


def test_a_write_to_an_array_is_refused_where_loky_refuses_it():
    def refuses(find, *held):
        array = find(*held)
        try:
            array[0] = array[1]
        except ValueError as error:
            return "read-only" in str(error)
        return False

    def refusals(**settings):
        calls = [delayed(refuses)(np.asarray, array) for array in arrays]
        calls += [delayed(refuses)(lambda: large), delayed(refuses)(lambda model: model.fit[0], model)] * 2
        return Parallel(2, **settings)(calls)

    large = np.ones((1_000, 500))
    model = SimpleNamespace(fit=[large.T])
    arrays = [large, large[:, ::2], large.view("M8[s]"), np.ones(9), np.ones(100_000), np.full(200_000, None)]
    try:
        for settings in ({"max_nbytes": None}, {"mmap_mode": "c"}, {"max_nbytes": "1K"}, {}):
            found = refusals(**settings)
            assert found == refusals(backend="loky", **settings)
    finally:
        get_reusable_executor(reuse=True).shutdown()
    assert found == [True] * 3 + [False] * 3 + [True] * 4
    assert large.flags.writeable


def test_a_write_to_a_mapped_file_reaches_it(tmp_path):
    array = np.memmap(tmp_path / "out", "f8", "w+", shape=500_000)
    Parallel(2)(delayed(np.put)(array, place, 1) for place in range(4))
    assert array.sum() == 4
