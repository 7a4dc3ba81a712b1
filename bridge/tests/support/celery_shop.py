"""A Celery app whose tasks use more of Celery than returning a value. `SHOP_PORT` names its Redis."""

import os
import time
import warnings
from pathlib import Path

from celery import Celery, Task
from celery.exceptions import Ignore, Reject

REDIS = f"redis://127.0.0.1:{os.environ['SHOP_PORT']}"
app = Celery("shop", broker=f"{REDIS}/0", backend=f"{REDIS}/1")


# Tests import this module more than once, and a shared task would join each later app.
@app.task(bind=True, shared=False)
def store(self, state, meta):
    if state:
        self.update_state(state=state, meta=meta)
    raise Ignore


@app.task(acks_late=True, shared=False)
def hold(folder, number=0):
    with open(f"{folder}/starts", "a") as file:
        print(number, file=file)
    while not Path(folder, "gate").exists():
        time.sleep(0.01)
    return number


@app.task(bind=True, acks_late=True, shared=False)
def again(self, how, folder):
    mark = Path(folder, how)
    if mark.exists():
        return how
    mark.touch()
    if how == "retry":
        raise self.retry(countdown=0)
    if how == "replace":
        raise self.replace(again.s(how, folder))
    raise Reject(requeue=True)


class Reporting(Task):
    def on_retry(self, exc, task_id, args, kwargs, einfo):
        Path(args[0], f"retried-{self.request.retries}").touch()


@app.task(bind=True, base=Reporting, shared=False)
def overtaken(self, _folder):
    """The second run waits for the first one's state, and ends after the third."""

    def wait_for(state):
        while self.backend.get_state(self.request.id) != state:
            time.sleep(0.01)

    if self.request.retries == 0:
        raise self.retry(countdown=0)
    if self.request.retries == 2:
        raise ValueError("sold out")
    wait_for("RETRY")
    retry = self.retry(countdown=0, throw=False)
    wait_for("FAILURE")
    raise retry


class Stamped(Task):
    def apply_async(self, args=None, kwargs=None, **options):
        if args == ("closed",):
            raise RuntimeError("the shop is closed")
        if args == ("own id",):
            del options["task_id"]
        return super().apply_async(args, kwargs, headers={"tenant": "north"}, **options)

    def before_start(self, task_id, args, kwargs):
        self.request.is_prepared = True


@app.task(bind=True, base=Stamped, queue="gpu", shared=False)
def where(self, _wish):
    return self.request.delivery_info["routing_key"], self.request.get("tenant"), self.request.is_prepared


@app.task(queue="unread", shared=False)
def stray():
    pass


# Celery 5.7 deprecates a task's `queue`, and warnings are errors in tests.
with warnings.catch_warnings():
    warnings.filterwarnings("ignore", r"\s*The 'queue' task attribute")
    app.finalize()
