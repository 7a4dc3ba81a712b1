"""The tasks of a Celery application mean on Isthmus what they mean on Celery's worker."""

from __future__ import annotations

import importlib
import os
import socket
import sys
import time
from uuid import uuid4

import pytest
from celery import Celery, chord, exceptions
from celery.schedules import crontab, schedule
from kit.cluster import DEADLINE_SECONDS as PATIENCE
from kit.cluster import eventually, temporary_cluster
from kit.redis_server import RedisServer

from isthmus.celery import NotSupported, _marks, beat, install
from isthmus.celery import _limits as limits

APP = "celery_bakery:app"
QUEUES = {"oven": {"affinity": {"oven": "hot"}, "concurrency": 1}}
#: `add(20, 22)` with the id "stored", in version 1 of the format.
STORED = (
    b'\x01\0\0\0\0\0\0\0\0\0\0\x67\0\0\0{"headers":{"task":"add","id":"stored"},'
    b'"content_type":"application/json","content_encoding":"utf-8"  }[[20,22],{},{}]'
)

# Celery's backend uses commands that the client of Redis has deprecated.
pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster, RedisServer(cluster.directory) as redis:
        cluster.environment["BAKERY_REDIS"] = redis.url
        cluster.scheduler()
        cluster.worker()
        cluster.worker("--label", "oven=hot", name="oven")
        yield cluster


@pytest.fixture(scope="module")
def client(shared):
    return shared.client()


def close(app):
    app.isthmus_link.client().shutdown()
    # Otherwise results that are collected later would try to reach Redis.
    app.backend.result_consumer.stop()
    app.backend.remove_pending_result = lambda result: result


@pytest.fixture(scope="module")
def bakery(shared):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("BAKERY_REDIS", shared.environment["BAKERY_REDIS"])
        module = importlib.import_module("celery_bakery")
    install(module.app, shared.address, queues=QUEUES)
    yield module
    close(module.app)
    del sys.modules["celery_bakery"]


def started(bakery, result):
    eventually(lambda: bakery.notes(result.id), "the task starts")
    return result


def test_chains_and_chords(bakery):
    add = bakery.add
    assert (add.s(1, 2) | add.s(4)).delay().get(PATIENCE) == 7
    assert chord([add.s(n, n) for n in range(10)], bakery.total.s()).delay().get(PATIENCE) == 90
    assert add.apply_async(("ä", "ö"), compression="zlib").get(PATIENCE) == "äö"
    with pytest.raises(TypeError, match="unsupported operand"):
        add.delay(1, "a").get(PATIENCE)


def test_retries_hooks_and_signals(bakery):
    result = bakery.flaky.apply_async(queue="oven")
    assert result.get(PATIENCE) == "second"
    expected = ["task_prerun", "on_retry", "task_postrun", "task_prerun", "on_success", "task_postrun"]
    eventually(lambda: bakery.notes(result.id) == expected, "all are called in their order")
    assert bakery.picky.delay().get(PATIENCE) == "again"


def test_routes_and_the_state_of_the_process(bakery, shared, client):
    for _ in range(3):
        assert bakery.bake.delay().get(PATIENCE) == ["oven", shared.processes["oven"].pid, "yes"]
        assert client.options(affinity={"oven": "hot"}).submit(os.getenv, "BAKERY_IS_OPEN").result() is None
    assert bakery.bake.apply_async(exchange="feeds", routing_key="news.rye").get(PATIENCE)[0] == "news.rye"
    with pytest.raises(ValueError, match="none of task_queues"):
        bakery.bake.apply_async(exchange="feeds", routing_key="sport")


@pytest.mark.parametrize(("broker", "order"), [("amqp://127.0.0.1:1", "950"), ("redis://127.0.0.1:1", "059")])
def test_priorities_keep_the_direction_of_the_broker(bakery, shared, broker, order):
    sender, key = Celery(broker=broker, set_as_current=False), uuid4().hex
    install(sender, shared.address, import_name=APP, queues=QUEUES)
    first = started(bakery, bakery.hold.apply_async(queue="oven"))
    for priority in (5, 0, 9):
        sender.send_task("note", (key, priority), queue="oven", priority=priority)
    sender.isthmus_link.client().shutdown()
    bakery.note(first.id, "go")
    eventually(lambda: len(bakery.notes(key)) == 3, "all have run")
    assert "".join(bakery.notes(key)) == order


def test_countdown_expiry_and_rate(bakery, monkeypatch):
    assert time.time() + 0.3 <= bakery.clock.apply_async(countdown=0.3).get(PATIENCE)
    monkeypatch.setattr(limits, "CELERY_DELAY_STEP_SECONDS", 0.05)
    assert time.time() + 0.4 <= bakery.clock.apply_async(countdown=0.4).get(PATIENCE)
    with pytest.raises(exceptions.TaskRevokedError, match="expired"):
        bakery.clock.apply_async(countdown=0.02, expires=0.01).get(PATIENCE)
    start, results = time.time(), [bakery.paced.delay() for _ in range(4)]
    assert max(result.get(PATIENCE) for result in results) >= start + 0.6


@pytest.mark.full
@pytest.mark.long
def test_inspection_needs_neither_a_slot_nor_the_gil(bakery, client):
    control, node = bakery.app.control, f"isthmus@{socket.gethostname()}"
    inspect = control.inspect(timeout=3)
    assert "paced [rate_limit=5/s]" in inspect.registered()[node]
    assert "spin [acks_late=True]" in inspect.registered("acks_late")[node]
    assert inspect.conf()[node]["worker_send_task_events"] is True
    busy = [started(bakery, bakery.hold.apply_async(queue="oven")), started(bakery, bakery.spin.delay())]
    try:
        client.topic(f"celery/questions/{APP}/{socket.gethostname()}").publish("no question").result()
        active = {one["id"]: (one["name"], one["args"], one["hostname"]) for one in inspect.active()[node]}
        assert active == {busy[0].id: ("hold", [], node), busy[1].id: ("spin", [], node)}
        stats = inspect.stats()[node]
        assert stats["total"]["spin"] == 1
        # An earlier question has loaded the app in an executor of this program too.
        assert stats["pool"]["max-concurrency"] == 2 <= len(stats["pool"]["processes"])
        assert control.ping() == [{node: {"ok": "pong"}}]
        assert control.inspect(node.replace("isthmus@", "celery@")).ping() == {"ok": "pong"}
        assert control.ping(["isthmus@elsewhere"]) == []
        assert {"celery", "oven"} <= {one["name"] for one in inspect.active_queues()[node]}
    finally:
        bakery.note(busy[0].id, "go")
        busy[1].revoke(terminate=True, signal="KILL")
    eventually(lambda: all(one.ready() for one in busy), "both have ended")


def test_time_limits(bakery):
    assert bakery.hold.apply_async(soft_time_limit=1).get(PATIENCE) == "soft"
    key = uuid4().hex
    result = bakery.spin.apply_async(time_limit=1, link_error=bakery.note.si(key, "errback"))
    with pytest.raises(exceptions.TimeLimitExceeded):
        result.get(PATIENCE)
    assert eventually(lambda: bakery.notes(key), "the errback runs") == ["errback"]
    assert bakery.notes(result.id) == ["started"]


def test_revoked_tasks_do_not_start(bakery, client):
    first, key = started(bakery, bakery.hold.apply_async(queue="oven")), uuid4().hex
    calls = [bakery.note.s(key, text).set(queue="oven") for text in ("by id", "by stamp", "kept")]
    calls[1].stamp(order=key)
    by_id, by_stamp, kept = (call.delay() for call in calls)
    by_id.revoke()
    bakery.app.control.revoke_by_stamped_headers({"order": [key]})
    assert by_id.state == "REVOKED"
    bakery.note(first.id, "go")
    kept.get(PATIENCE)
    assert (bakery.notes(key), by_stamp.state, first.get()) == (["kept"], "REVOKED", "done")
    mark = client.counter(_marks.of_id(by_id.id))
    _marks.forget([mark], int(time.time()))
    assert mark.get()
    _marks.forget([mark], int(time.time()) + limits.CELERY_REVOKED_SECONDS)
    assert not mark.get()


@pytest.mark.parametrize(
    ("task", "signal", "notes"), [("hold", "TERM", ["started", "finally"]), ("spin", "SIGKILL", ["started"])]
)
def test_terminate(bakery, task, signal, notes):
    result = started(bakery, bakery.app.send_task(task))
    result.revoke(terminate=True, signal=signal)
    eventually(lambda: str(result.backend.get_result(result.id)) == "terminated", "it is stopped")
    assert (result.state, bakery.notes(result.id)) == ("REVOKED", notes)


def test_only_acks_late_runs_again_after_a_crash(bakery):
    early, late = bakery.die.delay(), bakery.die_once.delay()
    with pytest.raises(exceptions.WorkerLostError):
        early.get(PATIENCE)
    assert late.get(PATIENCE) is True
    assert (len(bakery.notes(early.id)), len(bakery.notes(late.id))) == (1, 2)


def test_a_message_that_cannot_run_fails_with_the_reason(bakery):
    with pytest.raises(exceptions.NotRegistered, match="absent"):
        bakery.app.send_task("absent").get(PATIENCE)
    with pytest.raises(Exception, match="Refusing to deserialize untrusted content of type pickle"):
        bakery.add.apply_async((1, 2), serializer="pickle").get(PATIENCE)


def test_a_stored_message_and_its_events(bakery, client):
    bakery.clock.delay().get(PATIENCE)
    with client.topic("celeryev").subscribe() as events:
        client.queue(f"celery/{APP}/celery").put(STORED)
        assert bakery.app.AsyncResult("stored").get(PATIENCE) == 42
        own = (event["type"] for event in events if event["uuid"] == "stored")
        assert [next(own) for _ in range(3)] == ["task-received", "task-started", "task-succeeded"]


def test_a_monitor_gets_the_events_of_its_routing_key(bakery):
    app, events = bakery.app, []
    with app.connection() as connection:
        for key, kinds in {"worker.#": ["online", "heartbeat"], "task.succeeded": ["succeeded"]}.items():
            receiver = app.events.Receiver(connection, {"*": events.append}, routing_key=key)
            receiver.wakeup_workers = lambda **_: bakery.clock.delay().get(PATIENCE)
            captured = receiver.itercapture(timeout=PATIENCE)
            for kind in kinds:
                next(captured)
                assert events.pop()["type"].endswith(kind)
            captured.close()


def test_a_cancelled_queue_waits_for_the_next_worker(bakery, shared):
    control, node = bakery.app.control, f"isthmus@{socket.gethostname()}"
    assert control.cancel_consumer("dough", reply=True) == [{node: {"ok": "no longer consuming from dough"}}]
    result = bakery.bake.apply_async(queue="dough")
    bakery.clock.delay().get(PATIENCE)
    shared.expected_dead.add("next")
    worker = shared.worker(name="next")
    try:
        assert result.get(PATIENCE)[1] == worker.pid
    finally:
        worker.terminate()
        worker.wait(PATIENCE)


def test_purge(bakery):
    bakery.clock.apply_async(countdown=3600)
    assert bakery.app.control.purge() == 1


def test_the_beat_schedule(bakery, client):
    app, key = bakery.app, uuid4().hex
    app.conf.timezone = "Europe/Berlin"
    app.add_periodic_task(0.2, bakery.note.s(key, "tick"), name="often")
    app.add_periodic_task(crontab(30, "7,9", day_of_week="sun"), bakery.clock.s(), name="weekly")
    names = beat(app)
    eventually(lambda: len(bakery.notes(key)) >= 2, "it ticks")
    found = [(one.cron, one.every, one.timezone) for one in client.schedules()]
    assert found == [(None, 0.2, "UTC"), ("30 7,9 * * 0", None, "Europe/Berlin")]
    del app.conf.beat_schedule["often"]
    for timing in (crontab(day_of_month=13, day_of_week=5), schedule(60, relative=True)):
        app.conf.beat_schedule["odd"] = {"task": "clock", "schedule": timing}
        with pytest.raises(NotSupported, match="'odd' has"):
            beat(app)
    assert [one.name for one in client.schedules()] == sorted(names)
    assert beat(app, enabled=False) == client.schedules() == []


def test_what_needs_celerys_workers_is_refused_by_name(bakery, shared):
    app = bakery.app
    for name, use in {
        "'pool_grow'": app.control.pool_grow,
        "isthmus drain": app.control.shutdown,
        "task_queues": lambda: app.control.add_consumer("celery", exchange="other"),
        "destination": lambda: app.control.revoke("id", destination=["celery@host"]),
        "Broadcast": lambda: bakery.clock.apply_async(queue="all"),
        "worker_direct": lambda: bakery.clock.apply_async(queue="celery@host.dq2"),
        "celery worker": lambda: app.amqp.TaskConsumer(app.connection_for_read()).consume(),
    }.items():
        with pytest.raises(NotSupported, match=name):
            use()
    other = Celery(backend="rpc://", set_as_current=False)
    install(other, shared.address, import_name=APP)
    with pytest.raises(NotSupported, match="rpc://"):
        other.send_task("clock")


def test_the_first_protocol(bakery, monkeypatch):
    monkeypatch.setattr(bakery.app.amqp, "create_task_message", bakery.app.amqp.as_task_v1)
    assert time.time() + 0.2 <= bakery.clock.apply_async(countdown=0.2, compression="zlib").get(PATIENCE)


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ({"app": "shop"}, "instance of celery.Celery"),
        ({"address": "redis://127.0.0.1:1"}, "that of a scheduler"),
        ({"address": None}, "that of a scheduler"),
        ({"import_name": "shop"}, "has the form"),
        ({"queues": ["mail"]}, "has the form"),
        ({"queues": {"mail": {"retries": 3}}}, "but not 'retries'"),
        ({"queues": {"mail": {"concurrency": 0}}}, "at least 1"),
        ({"loglevel": "loud"}, "level of logging"),
        ({}, "no variable of a module"),
    ],
)
def test_wrong_arguments(arguments, words):
    app = Celery(set_as_current=False)
    with pytest.raises((TypeError, ValueError), match=words):  # noqa: PT012
        install(**{"app": app, "address": "ipc:///absent", **arguments})
        app.send_task("clock")
