"""Where a driver's cluster differs from what its program expects, the program gets the same, or is told."""

import logging
import time

import distributed
import pytest
from backend_engines import SECONDS

import isthmus

pytestmark = pytest.mark.xdist_group("dask-drivers")

WITHOUT_CLIENT = """
import dask, dask.array as da, numpy, scipy.sparse
for target in (numpy.zeros((2, 2)), scipy.sparse.lil_array((2, 2))):
    try:
        da.store(da.ones((2, 2), chunks=1) + 1, target)
    except ValueError as error:
        print(str(error).partition(" in the memory")[0])
    with dask.config.set(scheduler="threads"):
        da.store(da.ones((2, 2), chunks=1), target)
    print(target.sum())
print(da.store(da.ones(2, chunks=1), numpy.zeros(2), return_stored=True).sum().compute())
da.store(da.ones(2, chunks=1), type("Sink", (), {"__setitem__": lambda *_: None})())
"""


@pytest.fixture(scope="module")
def driving():
    with isthmus.Client(slots=0, backends=["dask?slots=1"]) as client:
        yield client.options(drives="dask", timeout=2 * SECONDS)


def test_a_program_without_a_client_is_told_once_and_loses_no_store(driving):
    done = driving.submit(isthmus.command("python", "-c", WITHOUT_CLIENT, text=True)).result()
    assert done.stdout.splitlines() == [
        *("dask.array.store cannot fill an array", "4.0"),
        *("dask.array.store cannot fill this lil_array", "4.0"),
        "2.0",
    ]
    assert "Only the array that it returns has the values" in done.stderr
    assert done.stderr.count("writes to copies of this Sink") == 1
    assert done.stderr.count("isthmus: this driver has made no Client") == 1
    assert "DASK_SCHEDULER=threads" in done.stderr


def test_a_resource_that_only_the_program_declares_is_named(driving):
    def drive():
        import dask

        def problem(compute):
            try:
                return compute()
            except RuntimeError as error:
                return str(error).partition(", but")[0]

        with distributed.LocalCluster(resources={"GPU": 2}) as cluster, cluster.get_client() as client:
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
    assert drive({"n_workers": 1, "host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}) == expected
    assert driving.submit(drive, {}).result() == expected
