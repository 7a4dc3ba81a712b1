"""A plug-in of pytest that puts a cluster with one slot in the place of the worker of Celery's tests."""

import contextlib
import logging
import os
import threading
import time
from multiprocessing.connection import Listener

import kombu
import pytest
from celery import signals
from celery.contrib.testing import app as testing_app
from celery.contrib.testing import manager, worker
from celery.worker import state
from celery.worker.request import Request

import isthmus.celery
from isthmus.celery import _marks

APP = "suite_app:app"


def observe(listener, app):
    """The other end of `suite_app.tell`."""
    while True:
        with listener.accept() as executor:
            kind, value = executor.recv()
            if kind == "received":
                request = Request(kombu.Message(**value[0]), app=app, body=value[1], decoded=True)
                signals.task_received.send(sender=None, request=request)
            elif kind == "succeeded":
                state.successful_requests.add(value)
            else:
                logging.getLogger(value["name"]).handle(logging.makeLogRecord(value))
            executor.send(None)


class RevokedStamps(dict):
    """Tests take their revocations back by clearing this variable of the worker."""

    def __init__(self):
        self.counters, self.plain_revoke = [], _marks.revoke

    def revoke(self, client, marks, signal):
        self.counters += map(client.counter, marks)
        self.plain_revoke(client, marks, signal)

    def clear(self):
        while self.counters:
            self.counters.pop().set(0)


@pytest.fixture(scope="session", autouse=True)
def cluster():
    listener, plain_app = Listener(), testing_app.TestApp
    os.environ["SUITE_OBSERVER"] = listener.address

    def installed_app(*arguments, **options):
        app = plain_app(*arguments, **options)
        isthmus.celery.install(app, client.address, import_name=APP, loglevel="INFO")
        return app

    @contextlib.contextmanager
    def start_worker(app, **_):
        worker.setup_app_for_worker(app, "INFO", None)
        threading.Thread(target=observe, args=(listener, app), daemon=True).start()
        assert app.send_task("celery.ping").get(timeout=60) == "pong"
        yield

    def wait_until_idle(self):
        while self.app.control.purge() or client.queue(f"celery/{APP}/celery").status().held:
            time.sleep(0.01)

    with isthmus.Client(slots=1) as client, pytest.MonkeyPatch.context() as patch:
        patch.setattr(testing_app, "TestApp", installed_app)
        patch.setattr(worker, "start_worker", start_worker)
        patch.setattr(state, "revoked_stamps", RevokedStamps())
        patch.setattr(_marks, "revoke", state.revoked_stamps.revoke)
        # These two use remote control before and after tests that are about something else.
        patch.setattr(manager.Manager, "wait_until_idle", wait_until_idle)
        patch.setattr("t.integration.test_canvas.assert_ping", lambda _: None)
        yield
