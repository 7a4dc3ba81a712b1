"""The app of Celery's integration tests, as executors import it.

The tests expect their worker in a thread: they connect to its signals, and read its log and its set of
successful tasks. So this passes all three on to their process.
"""

import logging
import os
from multiprocessing.connection import Client

from celery import signals
from celery.contrib.testing.app import TestApp
from t.integration.tasks import ClassBasedAutoRetryTask

app = TestApp(
    enable_logging=True,
    broker=os.environ["TEST_BROKER"],
    backend=os.environ["TEST_BACKEND"],
    config={"result_extended": True, "task_create_missing_queues": False},
)
app.register_task(ClassBasedAutoRetryTask)


def tell(kind, value):
    with Client(os.environ["SUITE_OBSERVER"]) as observer:
        observer.send((kind, value))
        observer.recv()


@signals.task_received.connect
def received(request, **_):
    fields = "body", "headers", "properties", "content_type", "content_encoding", "delivery_info"
    tell("received", ({name: getattr(request.message, name) for name in fields}, request.body))


@signals.task_success.connect
def succeeded(sender, **_):
    tell("succeeded", sender.request.id)


class Forwarder(logging.Handler):
    def emit(self, record):
        plain = {} if hasattr(record, "data") else {"msg": self.format(record), "args": None}
        tell("logged", vars(record) | {"exc_info": None} | plain)


logging.getLogger("celery").addHandler(Forwarder())
