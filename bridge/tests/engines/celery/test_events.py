"""What Celery does with a task besides running it once: other states, redelivery, and shutdowns."""

from __future__ import annotations

import contextlib
import importlib
import itertools
import sys
import time
from pathlib import Path

import celery
import cloudpickle
import pytest
import redis
from backend_engines import SECONDS, Celery
from backend_tasks import hold, started
from celery.exceptions import Ignore
from kit.cluster import Cluster, eventually

from isthmus_bridge.backends import base
from isthmus_bridge.engines.celery import watch as celery_watch
from isthmus_bridge.engines.celery.backend import CeleryBackend
from isthmus_bridge.engines.celery.task import SENT, TAKEN
from isthmus_bridge.tasks.calls import PICKLE

OPTIONS = ("-Q", "celery,gpu", "--without-mingle", "--without-gossip")
SEQUENCES = itertools.count(1)


class Shop(Celery):
    """The app in `celery_shop`."""

    def prepare(self):
        super().prepare()
        self.module = "celery_shop"
        self.address = "celery://celery_shop:app"
        (self.folder / "celery_shop.py").symlink_to(Path(__file__).parents[2] / "support/celery_shop.py")

    def start(self):
        self.start_redis()
        self.start_worker("worker", "-c", "2", "-I", "isthmus_task", *OPTIONS)


@pytest.fixture(scope="module")
def site(request, tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("shop"))
    try:
        cluster.scheduler("--unservable-grace", "never")
        with Shop(cluster.directory, cluster) as engine, pytest.MonkeyPatch.context() as patch:
            patch.setenv("SHOP_PORT", str(engine.port))
            if getattr(request, "param", None) == "plain":
                engine.start_redis()
                engine.start_worker("plain", "--autoscale=3,1", *OPTIONS)
            else:
                engine.start()
                engine.start_backend_worker()
                eventually(cluster.nodes, "the engine has joined", SECONDS)
            yield engine
    finally:
        cluster.stop_everything()


@pytest.fixture(scope="module")
def shop(site):
    before = celery.current_app._get_current_object()
    yield importlib.import_module(site.module)
    del sys.modules[site.module]
    before.set_current()


@pytest.fixture(scope="module")
def tasks(site):
    return site.cluster.client().options(backend="celery", fallback=False)


@pytest.fixture
def backend(shop, monkeypatch):
    """A backend in this process, which judges sooner. Its calls have no second attempts."""
    monkeypatch.setattr(celery_watch, "LOOK_SECONDS", 0.1)
    monkeypatch.setattr(celery_watch, "YOUNG_SECONDS", 0.1)
    with contextlib.closing(CeleryBackend(shop.app)) as made:
        eventually(lambda: made.health().is_ready, "the backend is ready", SECONDS)
        eventually(lambda: made.workers.all_guard or made.workers.lack_task, "it knows the worker", SECONDS)
        yield made


def call(function, *args):
    arguments = cloudpickle.dumps((function, args, {}))
    return base.Call(base.CallId(1, next(SEQUENCES), 1), None, (PICKLE, arguments, ()))


def outcomes(backend, count):
    found = []
    while len(found) < count:
        found += eventually(backend.outcomes, "a call ends", SECONDS)
    return sorted(found)


def wait_for_starts(backend, folder, count):
    def have_started():
        assert not backend.outcomes()
        return len(started(folder)) == count

    eventually(have_started, f"{count} tasks run", SECONDS)


def test_a_result_that_cannot_be_read_fails_only_its_task(tasks, shop, site):
    for meta in ({"reason": "x"}, "x", 7):
        with pytest.raises(RuntimeError, match="cannot be read") as raised:
            tasks.submit(shop.store, "FAILURE", meta).result(SECONDS)
        assert repr(meta) in str(raised.value)
    assert tasks.submit(shop.store, "SUCCESS", 7).result(SECONDS) == 7
    assert "Exception information" not in (site.folder / "backend.log").read_text()


@pytest.mark.parametrize("state", [None, "PROGRESS", "RETRY", "REVOKED"])
def test_an_ignored_task_has_an_outcome(tasks, shop, state):
    meta = {"exc_type": "ValueError"}
    with pytest.raises(Ignore, match="without a result"):
        tasks.submit(shop.store, state, meta).result(SECONDS)


@pytest.mark.parametrize("how", ["retry", "replace", "requeue"])
def test_a_task_may_ask_for_another_start(tasks, shop, tmp_path, how):
    future = tasks.submit(shop.again, how, str(tmp_path))
    assert future.result(SECONDS) == how
    assert future.outcome.attempt == 1


def test_a_retry_that_overtakes_an_earlier_run_keeps_its_result(backend, shop, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        # It could otherwise read the result between the two ends.
        patch.setattr(backend.registered, "look", lambda: None)
        backend.submit([call(shop.overtaken, str(tmp_path))])
        assert not backend.outcomes()
        eventually((tmp_path / "retried-1").exists, "all runs have ended", SECONDS)
        assert [shop.app.backend.get_state(key) for key in backend.registered.calls] == ["FAILURE"]
    assert outcomes(backend, 1)[0].status == base.EXCEPTION


def test_a_task_is_sent_as_delay_sends_it(tasks, shop):
    for wish in ("none", "own id"):
        assert list(tasks.submit(shop.where, wish).result(SECONDS)) == ["gpu", "north", True]
    slow = tasks.options(backend_options={"queue": "celery"})
    assert slow.submit(shop.where, "none").result(SECONDS)[0] == "celery"
    with pytest.raises(RuntimeError, match="the shop is closed"):
        tasks.submit(shop.where, "closed").result(SECONDS)
    with pytest.raises(TypeError, match="_wish"):
        tasks.submit(shop.where).result(SECONDS)
    assert "reads the queue 'unread'" in str(tasks.submit(shop.stray).exception(SECONDS))


def test_a_message_that_is_delivered_twice_starts_once(tasks, shop, site, tmp_path):
    future = tasks.options(idempotent=False).submit(shop.hold, str(tmp_path), 1)
    eventually(lambda: started(tmp_path), "it runs")
    # Workers do this when the visibility timeout has passed.
    with shop.app.connection_for_write(transport_options={"visibility_timeout": 0}) as connection:
        broker = redis.Redis(port=site.port)
        assert broker.hlen("unacked")
        for tag in broker.hkeys("unacked"):
            connection.default_channel.qos.restore_by_tag(tag.decode())
    # This one is behind the copy, and needs the slot that the copy would keep.
    assert tasks.submit(shop.store, "SUCCESS", 7).result(SECONDS) == 7
    (tmp_path / "gate").touch()
    assert future.result(SECONDS) == 1
    assert started(tmp_path) == [1]


def test_messages_of_a_killed_backend_do_not_start(tasks, shop, site, tmp_path):
    store = shop.app.backend.client
    # An engine that has just joined gets only a few tasks, and none in advance of a function that an earlier
    # test has held for a second.
    opened = tmp_path / "opened"
    opened.mkdir()
    (opened / "gate").touch()
    for future in [tasks.submit(shop.hold, str(opened)) for _ in range(40)]:
        future.result(SECONDS)
    before = set(store.keys("*:state"))
    futures = [tasks.submit(shop.hold, str(tmp_path), number) for number in range(12)]
    running = eventually(lambda: len(started(tmp_path)) == 2 and started(tmp_path), "both slots are taken")
    eventually(lambda: len(set(store.keys("*:state")) - before) > 2, "others wait in Celery")
    site.kill("backend")
    eventually(lambda: not store.pubsub_channels("isthmus-*"), "Redis has noticed it")
    (tmp_path / "gate").touch()
    site.start_again("backend")
    assert [future.result(SECONDS) for future in futures] == list(range(12))
    assert sorted(started(tmp_path)) == sorted([*range(12), *running])


def test_nothing_starts_after_the_scheduler_was_killed(tasks, shop, site, tmp_path_factory):
    tmp_path = tmp_path_factory.mktemp("second")
    cluster, store = Cluster(tmp_path), shop.app.backend.client
    try:
        cluster.scheduler("--unservable-grace", "never")
        site.run(
            "second",
            sys.executable,
            "-m",
            "isthmus.backend_worker",
            site.address,
            "--scheduler",
            cluster.address,
        )
        doomed = cluster.client().options(backend="celery", fallback=False)
        for future in [doomed.submit(shop.store, "SUCCESS", 7) for _ in range(20)]:
            future.result(SECONDS)
        before = set(store.keys("*:state"))

        def states():
            return store.mget([*set(store.keys("*:state")) - before, "none"])[:-1]

        futures = [doomed.submit(shop.hold, str(tmp_path), number) for number in range(12)]
        eventually(lambda: sum(one.running() for one in futures) == 2, "both slots are taken")
        eventually(lambda: len(states()) > 2, "others wait in Celery")
        cluster.kill("scheduler")
        eventually(lambda: sum(one in (SENT, TAKEN) for one in states()) <= 2, "the others are taken back")
        (tmp_path / "gate").touch()
        # This one is behind them in the queue.
        assert tasks.submit(shop.store, "SUCCESS", 7).result(SECONDS) == 7
        assert len(started(tmp_path)) == 2
    finally:
        (tmp_path / "gate").touch()
        site.kill("second")
        cluster.stop_everything()


def test_the_backend_returns_after_redis_has_closed_its_subscription(tasks, shop):
    shop.app.backend.client.client_kill_filter(_type="pubsub")
    futures = [tasks.submit(abs, -7), tasks.submit(shop.store, "SUCCESS", 7)]
    assert [future.result(SECONDS) for future in futures] == [7, 7]


def test_a_warm_shutdown_lets_tasks_finish(tasks, backend, shop, site, tmp_path, monkeypatch):
    before = set(backend.store.keys("*:alive"))
    backend.submit([call(shop.hold, str(tmp_path)), call(hold(str(tmp_path)))])
    wait_for_starts(backend, tmp_path, 2)
    eventually(lambda: len(set(backend.store.keys("*:alive")) - before) == 2, "the worker reports them")
    site.terminate("worker")
    monkeypatch.setattr(celery_watch, "SILENT_SECONDS", 0.1)
    try:
        eventually(lambda: not backend.slots(), "the worker no longer answers")
        for _ in range(celery_watch.ROUNDS):
            now = time.monotonic()
            eventually(lambda now=now: backend.workers.looked > now, "the workers are asked again")
        assert backend.health().is_ready
        assert not backend.outcomes()
        (tmp_path / "gate").touch()
        assert [one.status for one in outcomes(backend, 2)] == [base.VALUE] * 2
    finally:
        site.kill("worker")
        site.start_again("worker")
        # The tasks of the next test would be refused while the engine is away.
        eventually(lambda: tasks.submit(abs, -1).exception(SECONDS) is None, "the engine is back", SECONDS)


#: A site of its own, whose worker does not have our module.
with_a_plain_worker = pytest.mark.parametrize("site", ["plain"], indirect=True)


@with_a_plain_worker
def test_an_autoscaler_counts_with_its_largest_size(backend):
    assert backend.slots() == 3


@with_a_plain_worker
def test_plain_workers_get_no_long_tasks_in_advance(backend, shop, tmp_path):
    before = set(backend.store.keys("*:state"))
    backend.submit([call(shop.hold, str(tmp_path), number) for number in range(8)])
    assert not backend.outcomes()
    eventually(lambda: started(tmp_path), "a task runs")
    eventually(lambda: len(set(backend.store.keys("*:state")) - before) == 3, "each slot has one")
    (tmp_path / "gate").touch()
    assert [one.status for one in outcomes(backend, 8)] == [base.VALUE] * 8


@with_a_plain_worker
def test_plain_workers_get_no_task_that_they_must_not_repeat(backend, shop, tmp_path):
    calls = [call(shop.hold, str(tmp_path)), call(shop.store, "SUCCESS", 7)]
    backend.submit([one._replace(is_idempotent=False) for one in calls])
    late, early = outcomes(backend, 2)
    assert (late.status, early.status) == (base.REFUSED, base.VALUE)
    assert "acks_late" in late.detail


@with_a_plain_worker
def test_a_task_that_a_plain_worker_ignores_has_an_outcome(backend, shop):
    backend.submit([call(shop.store, None, None)])
    assert outcomes(backend, 1)[0].status == base.EXCEPTION


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"broker_url": "memory://", "worker_enable_remote_control": False}, "worker_enable_remote_control"),
        ({"broker_url": "pyro://127.0.0.1:1"}, "the broker 'pyro' has none"),
        ({"broker_url": "rediz://127.0.0.1:1"}, "No such transport"),
        ({"broker_url": "memory://", "result_backend": "cache+memory://"}, "needs Redis"),
    ],
)
def test_unsuitable_settings_fail_at_once(settings, words):
    app = celery.Celery("shop", set_as_current=False)
    app.conf.update({"result_backend": "redis://127.0.0.1:1"} | settings)
    with pytest.raises(base.BackendError, match=words):
        CeleryBackend(app)
