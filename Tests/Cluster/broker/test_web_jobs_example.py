"""examples/web-jobs loses no job while its code is deployed and a worker is killed."""

from __future__ import annotations

import json
import re
import shutil
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from kit.cluster import DEADLINE_SECONDS, ROOT, eventually

TEXTS = ["great tea", "slow and broken"]


def serve(cluster, name):
    """Starts the service, and returns a function that makes a request of it."""
    arguments = ("-m", "uvicorn", "review_service:app", "--host", "127.0.0.1", "--port", "0")
    process = cluster.start(name, *arguments, binary=Path(sys.executable))
    eventually(lambda: "running on" in cluster.log(name) or process.poll() is not None, "uvicorn listens")
    assert process.poll() is None, cluster.log(name)
    port = int(re.search(r"running on http://127.0.0.1:(\d+)", cluster.log(name))[1])

    def request(method, path, body=None, status=200):
        with closing(HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)) as connection:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            assert response.status == status, response.read()
            return json.load(response)

    return request


def shut_down(cluster, name):
    """The service ends in order, and leaves the model and the schedule in the cluster."""
    cluster.expected_dead.add(name)
    cluster.processes[name].terminate()
    cluster.processes[name].wait(DEADLINE_SECONDS)
    assert "Application shutdown complete" in cluster.log(name)
    with cluster.client() as client:
        assert client.unschedule("report")
        client.get_actor("sentiment").kill()


def test_no_job_is_lost_by_a_deploy_or_with_a_worker(cluster, tmp_path):
    code = shutil.copytree(ROOT / "examples" / "web-jobs", tmp_path / "code")
    cluster.environment = {
        "PYTHONPATH": str(code),
        "REVIEWS_CLUSTER": cluster.address,
        "REVIEWS_FOLDER": str(tmp_path),
        "REVIEWS_REPORT_SECONDS": "0.5",
    }
    cluster.scheduler("--state", str(cluster.directory / "state"))
    cluster.worker(name="doomed")
    front, other = serve(cluster, "front"), serve(cluster, "other")
    # So the model is on the worker that will die.
    assert other("GET", "/sentiment?text=great+tea") == {"score": 2}
    cluster.worker(name="lasting")
    late = front("POST", "/products/-1/reviews?delay=3600", TEXTS, 202)
    assert other("POST", "/products/-1/reviews", TEXTS, 202) == {"id": late["id"], "is_new": False}
    ids, stop = [], threading.Event()

    def load():
        while not stop.is_set():
            ids.append(front("POST", f"/products/{len(ids)}/reviews", TEXTS, 202)["id"])
            assert front("GET", "/sentiment?text=slow") == {"score": -1}
            if len(ids) > 8:
                front("GET", f"/jobs/{ids[-8]}/result")

    def go_on():
        count = len(ids)
        eventually(lambda: len(ids) > count + 15 or loading.done(), "further jobs are accepted")
        return count

    with ThreadPoolExecutor(1) as pool:
        loading = pool.submit(load)
        try:
            go_on()
            source = code / "reviews.py"
            source.write_text(source.read_text().replace("VERSION = 1", "VERSION = 20"))
            assert cluster.listing("restart-executors")["workers"] == 2
            deployed = go_on()
            cluster.kill("doomed")
            go_on()
        finally:
            stop.set()
        loading.result()
    cluster.kill("front")

    results = [other("GET", f"/jobs/{one}/result") for one in ids]
    assert len(list(tmp_path.glob("product-*.json"))) == len(set(ids)) == len(ids)
    assert [json.loads((tmp_path / f"product-{n}.json").read_text()) for n in range(len(ids))] == results
    assert results[0] == {"reviews": 2, "words": 5, "version": 1}
    assert {one["version"] for one in results[deployed + 1 :]} == {20}
    statuses = [other("GET", f"/jobs/{one}") for one in ids]
    assert {(one["state"], one["done"], one["total"]) for one in statuses} == {("succeeded", 2, 2)}
    report, right = tmp_path / "report.json", {"products": len(ids), "reviews": 2 * len(ids), "version": 20}
    eventually(lambda: report.exists() and json.loads(report.read_text()) == right, "the report has all")
    assert other("DELETE", f"/jobs/{late['id']}") == {"cancelled": True}
    other("GET", f"/jobs/{late['id']}/result", status=410)
    other("GET", "/jobs/wrong", status=404)
    shut_down(cluster, "other")
