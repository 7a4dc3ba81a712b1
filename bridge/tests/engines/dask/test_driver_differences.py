"""Where a driver's cluster differs from what its program expects, the program gets the same, or is told."""

import json
import logging
import os
import subprocess
import sys
import time

import distributed
import pytest
from backend_engines import SECONDS

import isthmus

pytestmark = pytest.mark.xdist_group("dask-drivers")

WITHOUT_CLIENT = """
import dask, dask.array as da, distributed, numpy
found, target = [], numpy.zeros(2)
dask.compute([dask.delayed(lambda number: found.append(number))(number) for number in range(3)])
da.store(da.ones(2, chunks=1), target)
print(sorted(found), target.sum())
try:
    distributed.get_client()
except ValueError as error:
    print(error)
"""
PLACE = {"n_workers": 1, "host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}


@pytest.fixture(scope="module")
def driving():
    with isthmus.Client(slots=0, backends=["dask?slots=1"]) as client:
        yield client.options(drives="dask", timeout=2 * SECONDS)


@pytest.mark.long
def test_a_key_that_another_driver_has_chosen_is_refused(driving):
    class Program:
        def hold(self, number):
            import dask
            import dask.array as da
            import numpy as np

            self.client = distributed.Client()
            makers = (
                lambda: self.client.submit(abs, number, key="total"),
                lambda: self.client.submit(abs, self.futures[0]),
                lambda: self.client.compute(dask.delayed(abs)(number, dask_key_name="part") + 0),
                lambda: self.client.persist(dask.delayed(abs)(number, dask_key_name="kept")).dask["kept"],
                lambda: self.client.scatter({"data": number})["data"],
                # Dask derives this key from the data, so both programs may have it.
                lambda: self.client.compute(da.from_array(np.arange(9), chunks=3)[7]),
            )
            self.futures, found = [], []
            for make in makers:
                try:
                    self.futures.append(make())
                    found.append(self.futures[-1].result())
                except RuntimeError as error:
                    found.append(str(error).partition(",")[0].rpartition(" ")[2])
            return found

        def leave(self):
            with self.client:
                return self.client.gather(self.futures), self.client.submit(abs, 0, key="total").result()

    with driving.options(timeout=None).actor(Program) as first:
        assert first.hold(1).result(SECONDS) == [1, 1, 1, 1, 1, 7]
        refused = driving.submit(Program().hold, 2).result()
        assert refused == ["'total'", "'total'", "'part'", "'kept'", "'data'", 7]
        assert first.leave().result(SECONDS) == ([1, 1, 1, 1, 1, 7], 1)
    assert driving.submit(Program().hold, 3).result() == [3, 3, 3, 3, 3, 7]


def test_calls_and_graphs_on_dask_follow_the_folder_of_the_program(driving, tmp_path, monkeypatch):
    import dask

    on_dask, start = driving.client.options(backend="dask", fallback=False), os.getcwd()
    monkeypatch.chdir(tmp_path)
    assert on_dask.submit(os.getcwd).result(SECONDS) == str(tmp_path)
    assert on_dask.compute(dask.delayed(os.getcwd)()).result(SECONDS) == str(tmp_path)
    monkeypatch.chdir(start)
    assert on_dask.submit(os.getcwd).result(SECONDS) == start


@pytest.mark.long
def test_a_program_without_a_client_prints_the_same_as_by_itself(driving):
    done = driving.submit(isthmus.command("python", "-c", WITHOUT_CLIENT, text=True)).result()
    assert done.stdout == subprocess.check_output([sys.executable, "-c", WITHOUT_CLIENT], text=True)
    assert done.stdout.startswith("[0, 1, 2] 2.0\n")
    assert done.stderr == ""


def test_a_program_reaches_the_cluster_that_it_names_or_makes(driving, tmp_path):
    def drive(address, file):
        import dask

        def reached(client):
            with client:
                assert client.submit(abs, -1).result() == 1
                return client.scheduler.address.partition("://")[0], client.scheduler.address == address

        found = [reached(distributed.Client(address)), reached(distributed.Client(scheduler_file=file))]
        with dask.config.set(scheduler_address=address):
            found.append(reached(distributed.Client()))
        with distributed.LocalCluster(**PLACE | {"n_workers": 3}, processes=False, protocol="tcp") as own:
            found.append(len(own.workers))
            found.append(reached(distributed.Client(own)))
        with distributed.Client(**PLACE, env={"SITE": "own"}) as client:
            return [*found, client.submit(os.getenv, "SITE").result()]

    with distributed.LocalCluster(**PLACE, processes=False, protocol="tcp") as other:
        (file := tmp_path / "scheduler.json").write_text(json.dumps({"address": other.scheduler_address}))
        found = driving.submit(drive, other.scheduler_address, str(file)).result()
    assert found == [*[("tcp", True)] * 3, 3, ("tcp", False), "own"]


def test_a_resource_that_only_the_program_declares_is_named(driving):
    def drive():
        import dask

        def problem(compute):
            try:
                return compute()
            except RuntimeError as error:
                return str(error).partition(", but")[0]

        with distributed.Client(resources={"GPU": 2}) as client:
            found = [problem(client.submit(abs, -1, resources={"GPU": 1}).result)]
            found.append(client.submit(abs, -2).result())
        with dask.config.set({"distributed.worker.resources.licence": 1}), distributed.Client():
            with dask.annotate(resources={"licence": 1}):
                work = dask.delayed(abs)(-3)
            found.append(problem(lambda: work.compute(optimize_graph=False)))
        with distributed.Client(resources={"disk": 1}) as client:
            client.run(lambda dask_worker: dask_worker.set_resources(disk=1))
            return [*found, client.submit(abs, -4, resources={"disk": 1}).result()]

    words = "a task needs the resource"
    assert driving.submit(drive).result() == [f"{words} GPU=1", 2, f"{words} licence=1", 4]


def test_plugins_and_logs_see_what_they_see_on_a_local_cluster(driving):
    class Noting(distributed.WorkerPlugin):
        def setup(self, worker):
            self.worker = worker
            worker.noted = []

        def transition(self, key, start, finish, **_):
            task = self.worker.state.tasks[key]
            if finish == "error":
                self.worker.noted.append((key, task.state, task.exception_text))
            if finish == "memory":
                self.worker.noted.append((key, task.state, self.worker.data[key]))

    def fail():
        logging.getLogger("distributed.worker").info("opened %d%%", 5)
        raise KeyError("none")

    def drive(how):
        with distributed.Client(**how) as client:
            client.register_plugin(Noting())
            client.submit(fail, key="bad").exception()
            client.submit(abs, -1, key="good").result()
            while client.run_on_scheduler(
                lambda dask_scheduler: bool({"bad", "good"} & {*dask_scheduler.tasks})
            ):
                time.sleep(0.01)
            (noted,) = client.run(lambda dask_worker: dask_worker.noted).values()
            (logs,) = client.get_worker_logs().values()
            return noted, [level for level, line in logs if line.endswith("opened 5%")]

    expected = [("bad", "error", "KeyError('none')"), ("good", "memory", 1)], ["INFO"]
    assert drive(PLACE) == expected
    assert driving.submit(drive, {}).result() == expected
