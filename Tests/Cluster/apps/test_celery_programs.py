"""Whole programs with a Celery application: Django, forks, and processes that are killed."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
from http.client import HTTPConnection
from textwrap import dedent

import pytest
from kit.cluster import DEADLINE_SECONDS, eventually
from kit.ports import free_port

TASKS = """
import os, time, celery, isthmus
app = celery.Celery("tasks", backend=os.environ["RESULTS"])
isthmus.celery.install(app, os.environ["ADDRESS"])
app.conf.beat_schedule = {"heart": {"task": "tasks.note", "schedule": 0.2, "args": ["beat"]}}

@app.task
def note(text):
    with open(os.environ["NOTES"], "a") as file:
        file.write(f"{text}\\n")
    return text

@app.task(bind=True, acks_late=True)
def long(self):
    note("long")
    time.sleep(0 if self.request.delivery_info["redelivered"] else 600)
"""
LOUD = """
isthmus.celery.install(app, os.environ["ADDRESS"], loglevel="INFO")

@app.task
def loud(divisor):
    celery.utils.log.get_task_logger("tasks").info("a record")
    print("a print")
    os.system("echo a child")
    return 1 / divisor
"""
#: What Flower needs beyond the packages for development.
FLOWER = "flower==2.2.0", "humanize==4.17.0", "prometheus_client==0.27.0", "pytz==2026.6"
DJANGO = {
    "site_/__init__.py": "from .celery import app as celery_app",
    "site_/celery.py": """
        import os, celery, isthmus.celery
        os.environ.setdefault("DJANGO_SETTINGS_MODULE", "site_.settings")
        app = celery.Celery("site_")
        isthmus.celery.install(app, os.environ["ADDRESS"])
        assert not app.configured
        app.config_from_object("django.conf:settings", namespace="CELERY")
        app.autodiscover_tasks()
    """,
    "site_/settings.py": """
        import os
        INSTALLED_APPS = ["orders"]
        DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["NOTES"]}}
        CELERY_RESULT_BACKEND = os.environ["RESULTS"]
        CELERY_WORKER_CONCURRENCY = 4
        CELERY_WORKER_MAX_TASKS_PER_CHILD = 2
    """,
    "orders/__init__.py": "",
    "orders/models.py": "from django.db import models\nclass Order(models.Model): pass",
    "orders/tasks.py": """
        import os, celery, django.db
        from .models import Order
        @celery.shared_task
        def count():
            assert django.db.connection.connection is None and os.environ["DJANGO_SETTINGS_MODULE"]
            return Order.objects.count(), os.getpid()
    """,
}


class Project:
    """A folder of modules that the workers can import."""

    def __init__(self, cluster, folder, redis):
        self.cluster, self.folder = cluster, folder
        places = {"PYTHONPATH": str(folder), "NOTES": str(folder / "notes")}
        cluster.environment |= {"RESULTS": redis, "ADDRESS": cluster.address, **places}
        self.write({"tasks.py": TASKS, "notes": ""})

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).write_text(dedent(text))

    def start(self, *arguments):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        environment = os.environ | self.cluster.environment
        process = subprocess.Popen(
            [sys.executable, *arguments], cwd=self.folder, env=environment, text=True, **pipes
        )
        self.cluster.processes[str(process.pid)] = process
        self.cluster.expected_dead.add(str(process.pid))
        return process

    def run(self, program, status=0):
        process = self.start("-c", dedent(program))
        output = process.communicate(timeout=2 * DEADLINE_SECONDS)[0]
        assert process.returncode == status, output
        return output

    def notes(self):
        return (self.folder / "notes").read_text().split()


@pytest.fixture
def project(cluster, tmp_path, redis):
    yield Project(cluster, tmp_path, redis)
    # Workers end first, or they would wait for their scheduler to return.
    cluster.expected_dead |= cluster.processes.keys() - {"scheduler"}
    for name in cluster.expected_dead - {"scheduler"}:
        cluster.processes[name].terminate()
        cluster.processes[name].wait(DEADLINE_SECONDS)
    # A drain would wait for ticks, and for the leases of killed clients.
    cluster.kill("scheduler")


def test_work_outlives_forked_senders_the_scheduler_and_a_worker(cluster, project):
    state = "--state", str(cluster.directory / "state")
    cluster.scheduler(*state)
    program = """
        from tasks import *
        note.delay("revoked").revoke()
        for child in range(3):
            if not os.fork():
                for number in range(40):
                    note.apply_async([child * 40 + number], ignore_result=True)
                os.kill(os.getpid(), 9)
        assert [os.wait()[1] for _ in range(3)] == [9, 9, 9]
        (long.s() | note.si("end")).delay()
        os.kill(os.getpid(), 9)
    """
    # A server sends during the import of its module, which workers must not take for that of the app.
    project.write({"server.py": program})
    project.run("import server", -signal.SIGKILL)
    cluster.kill("scheduler")
    cluster.scheduler(*state)
    cluster.worker()
    eventually(lambda: "long" in project.notes(), "the long task runs")
    cluster.kill("worker")
    cluster.worker(name="second")
    eventually(lambda: "end" in project.notes(), "the chain ends")
    assert sorted(project.notes()) == sorted([*map(str, range(120)), "long", "long", "end"])


def test_a_script_outlives_a_scheduler_without_state(cluster, project):
    main = (
        "if __name__ == '__main__':\n    while text := input(): print(note.delay(text).get(60), flush=True)"
    )
    project.write({"tasks.py": TASKS + main})
    cluster.scheduler()
    cluster.worker()
    script = project.start("tasks.py")
    print("before", file=script.stdin, flush=True)
    assert script.stdout.readline() == "before\n"
    cluster.kill("scheduler")
    cluster.scheduler()
    assert "after" in script.communicate("after\n\n", timeout=2 * DEADLINE_SECONDS)[0].splitlines()
    assert project.notes() == ["before", "after"]


def test_tasks_wait_for_workers_that_can_load_the_app(cluster, project):
    cluster.scheduler()
    cluster.worker()
    program = """if True:
        import os, celery, isthmus
        app = celery.Celery()
        isthmus.celery.install(app, os.environ["ADDRESS"], import_name="late:app", confirm=False)
        app.send_task("tasks.note", ["first"])
        input()
        for _ in range(99): app.send_task("tasks.note", ["more"])
    """
    sender = project.start("-c", program)
    assert "cannot load the Celery app late:app: ModuleNotFoundError" in sender.stdout.readline()
    eventually(lambda: "cannot load the Celery app" in cluster.log("worker"), "the worker says so too")
    project.write({"late.py": "from tasks import app"})
    sender.communicate("\n", timeout=DEADLINE_SECONDS)
    eventually(lambda: len(project.notes()) == 100, "all have run")


def test_two_apps_with_the_same_names_stay_apart(cluster, project):
    for name in ("red", "blue"):
        project.write({f"{name}.py": f"{TASKS}\n@app.task(name='colour')\ndef colour(): return {name!r}"})
    cluster.scheduler()
    cluster.worker()
    program = "import red, blue; print(*(one.app.send_task('colour').get(60) for one in (red, blue)))"
    assert project.run(program).splitlines()[0] == "red blue"


@pytest.mark.long
def test_celery_beat_works_unless_the_cluster_does_its_work(cluster, project):
    cluster.scheduler()
    cluster.worker()
    command = "-m", "celery", "-A", "tasks", "beat"
    process = project.start(*command)
    eventually(project.notes, "it ticks")
    process.kill()
    project.run("from tasks import *; isthmus.celery.beat(app)")
    output = project.start(*command).communicate(timeout=DEADLINE_SECONDS)[0]
    assert "the cluster runs this beat schedule" in output


@pytest.mark.long
def test_django_over_tcp(cluster, project):
    keys, address = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}"
    cluster.environment |= {"ADDRESS": address}
    cluster.scheduler("--listen", address, "--keys", str(keys))
    cluster.worker("--keys", str(keys / "worker.key"), address=address)
    cluster.environment["ISTHMUS_CLIENT_KEY"] = str(keys / "client.key")
    project.write(DJANGO)
    output = project.run("""
        import django, django.db, site_
        django.setup()
        from orders.tasks import Order, count
        with django.db.connection.schema_editor() as editor:
            editor.create_model(Order)
        with django.db.transaction.atomic():
            count.apply_async_on_commit(task_id="first")
            Order.objects.create()
        first = count.AsyncResult("first").get(60)
        counts, processes = zip(first, *(count.delay().get(60) for _ in range(2)))
        assert counts == (1, 1, 1) and len(set(processes)) == 2, (counts, processes)
    """)
    assert "without effect on Isthmus's workers: the setting worker_concurrency\n" in output


def test_the_worker_prints_what_celerys_worker_prints(cluster, project):
    project.write({"tasks.py": TASKS + LOUD})
    cluster.scheduler()
    cluster.worker()
    project.run("from tasks import *; loud.delay(1).get(60); loud.delay(0)")
    eventually(lambda: "\nZeroDivisionError: division by zero" in cluster.log("worker"), "it shows the end")
    for line, count in {
        r"INFO/\w+\] Task tasks.loud\[.*\] received": 2,
        r"INFO/\w+\] tasks.loud\[.*\]: a record": 2,
        r"WARNING/\w+\] a print": 2,
        r"INFO/\w+\] Task tasks.loud\[.*\] succeeded in .*: 1.0": 1,
        r"ERROR/\w+\] Task tasks.loud\[.*\] raised unexpected: .*\nTraceback .*": 1,
    }.items():
        assert len(re.findall(rf"(?m)^\[.*: {line}$", cluster.log("worker"))) == count, line
    eventually(lambda: cluster.log("worker").count("a child\n") == 2, "it shows other programs")


@pytest.mark.long
def test_the_health_check_needs_a_worker_that_can_load_the_app(cluster, project):
    def ping(status):
        node = f"celery@{socket.gethostname()}"
        process = project.start("-m", "celery", "-A", "tasks", "inspect", "ping", "-d", node)
        output = process.communicate(timeout=2 * DEADLINE_SECONDS)[0]
        assert process.returncode == status, output
        return output

    cluster.scheduler()
    assert "No nodes replied" in ping(os.EX_UNAVAILABLE)
    cluster.environment["PYTHONPATH"] = ""
    cluster.worker(name="broken")
    assert "cannot load the Celery app" in ping(os.EX_UNAVAILABLE)
    cluster.kill("broken")
    eventually(lambda: "worker lost" in cluster.log("scheduler"), "it is gone")
    cluster.environment["PYTHONPATH"] = str(project.folder)
    cluster.worker()
    assert "pong" in ping(0)


@pytest.mark.long
def test_a_replaced_executor_leaves_no_batch(cluster, project):
    project.write({"tasks.py": TASKS + "app.conf.worker_max_tasks_per_child = 1"})
    cluster.scheduler("--state", str(cluster.directory / "state"))
    cluster.worker()
    project.run("""
        from tasks import *
        assert [note.delay(text).get(60) for text in "ab"] == ["a", "b"]
    """)
    eventually(lambda: re.search(r"client lost host=\S+ pid", cluster.log("scheduler")), "a guard is gone")
    assert cluster.client().batches() == []


@pytest.mark.long
def test_flower(cluster, project):
    pip = sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile"
    subprocess.run([*pip, "--target", project.folder, *FLOWER], check=True)
    project.write({"tasks.py": TASKS + LOUD})
    cluster.environment["FLOWER_UNAUTHENTICATED_API"] = "true"
    cluster.scheduler()
    cluster.worker()
    port, node = free_port(), f"isthmus@{socket.gethostname()}"
    project.start("-m", "celery", "-A", "tasks", "flower", "--address=127.0.0.1", f"--port={port}")

    def page(path, body=None):
        connection = HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)
        try:
            connection.request("GET" if body is None else "POST", path, body and json.dumps(body))
            response = connection.getresponse()
            return response.read().decode() if response.status == 200 else "{}"
        except ConnectionRefusedError:
            return "{}"
        finally:
            connection.close()

    def api(path, body=None):
        return json.loads(page(f"/api/{path}", body))

    def send(name, *args):
        return api(f"task/async-apply/tasks.{name}", {"args": args})["task-id"]

    def reached(task, state):
        eventually(lambda: api(f"task/info/{task}").get("state") == state, f"Flower shows {state}")
        return api(f"task/info/{task}")

    parts = {"stats", "registered", "active_queues", "conf"}
    eventually(lambda: api("workers").get(node, {}).keys() >= parts, "Flower has inspected the worker")
    eventually(lambda: api("workers?status=1") == {node: True}, "it is online")
    eventually(lambda: send("note", "early") and api("tasks"), "Flower has enabled events")
    assert reached(send("loud", 2), "SUCCESS")["result"] == "0.5"
    assert "ZeroDivisionError" in reached(send("loud", 0), "FAILURE")["traceback"]
    long = send("long")
    assert reached(long, "STARTED")["worker"] == node
    eventually(lambda: long in page(f"/worker/{node}"), "the worker's page shows the running task")
    eventually(lambda: f'executing_tasks{{worker="{node}"}} 1.0' in page("/metrics"), "it is counted")
    api(f"task/revoke/{long}?terminate=true", "")
    reached(long, "REVOKED")
    cluster.kill("scheduler")
    cluster.scheduler()
    eventually(lambda: send("note", "anew") and "anew" in page("/api/tasks"), "Flower has connected again")
    cluster.kill("worker")
    eventually(lambda: api("workers?status=1") == {node: False}, "it is offline")
