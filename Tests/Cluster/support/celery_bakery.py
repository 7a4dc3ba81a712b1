"""A Celery application that knows nothing of Isthmus. Its tasks leave notes in its Redis."""

import os
import signal
import time

from celery import Celery, Task, signals
from celery.exceptions import Reject, SoftTimeLimitExceeded
from kombu import Exchange, Queue
from kombu.common import Broadcast

app = Celery("bakery", broker="memory://", backend=os.environ["BAKERY_REDIS"], set_as_current=False)
app.conf.task_routes = {"bake": {"queue": "oven"}}
app.conf.task_queues = [
    Queue("celery"),
    Queue("news", Exchange("feeds", "topic"), "news.#"),
    Broadcast("all"),
]
app.conf.worker_send_task_events = True


def task(**options):
    return lambda function: app.task(function, name=function.__name__, shared=False, **options)


def notes(key):
    return [one.decode() for one in app.backend.client.lrange(key, 0, -1)]


@task()
def note(key, text):
    return app.backend.client.rpush(key, text)


@signals.worker_process_init.connect
def prepare(**_):
    os.environ["BAKERY_IS_OPEN"] = "yes"


@signals.task_prerun.connect
@signals.task_postrun.connect
def note_signal(signal, sender, task_id, **_):
    if sender.name == "flaky":
        note(task_id, signal.name)


class Noting(Task):
    def on_retry(self, _error, task_id, *_):
        note(task_id, "on_retry")

    def on_success(self, _value, task_id, *_):
        note(task_id, "on_success")


@task()
def add(left, right):
    return left + right


@task()
def total(numbers):
    return sum(numbers)


@task(bind=True)
def bake(self):
    return [self.request.delivery_info["routing_key"], os.getppid(), os.environ["BAKERY_IS_OPEN"]]


@task(bind=True, base=Noting, autoretry_for=[KeyError], default_retry_delay=0.01)
def flaky(self):
    return {1: "second"}[self.request.retries]


@task(bind=True, acks_late=True)
def picky(self):
    if not self.request.delivery_info["redelivered"]:
        raise Reject(requeue=True)
    return "again"


@task()
def clock():
    return time.time()


@task(rate_limit="5/s")
def paced():
    return time.time()


@task(bind=True, track_started=True)
def hold(self):
    """Ends at the note "go"."""
    try:
        note(self.request.id, "started")
        while "go" not in notes(self.request.id):
            time.sleep(0.02)
    except SoftTimeLimitExceeded:
        return "soft"
    finally:
        note(self.request.id, "finally")
    return "done"


@task(bind=True, acks_late=True, track_started=True)
def spin(self):
    """Never releases the GIL."""
    note(self.request.id, "started")
    return sum(range(10**14))


@task(bind=True)
def die(self):
    note(self.request.id, "started")
    os.kill(os.getpid(), signal.SIGKILL)


@task(bind=True, acks_late=True)
def die_once(self):
    if note(self.request.id, "started") == 1:
        os.kill(os.getpid(), signal.SIGKILL)
    return self.request.delivery_info["redelivered"]
