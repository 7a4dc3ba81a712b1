"""A Celery app, and in `main` an operator who uses its command line and prints what happens as JSON.

With ADDRESS it runs on Isthmus, and otherwise on Celery's own worker.
"""

import contextlib
import io
import json
import os
import socket
import threading
import time

from celery import Celery
from celery.bin.celery import celery as command_line
from celery.worker.control import inspect_command

app = Celery("celery_remote", broker=os.environ["RESULTS"], backend=os.environ["RESULTS"])
app.conf.task_track_started = True
if "ADDRESS" in os.environ:
    import isthmus.celery

    isthmus.celery.install(app, os.environ["ADDRESS"])

SECONDS = 60


@app.task(name="nap")
def nap(seconds):
    time.sleep(seconds)


@app.task(name="clock")
def clock():
    return time.time()


@app.task(name="fragile", autoretry_for=[KeyError], max_retries=1, default_retry_delay=0)
def fragile():
    raise KeyError("always")


@inspect_command(args=[("number", int)])
def double(state, number):
    return {"double": 2 * number, "app": state.consumer.app.main}


def until(condition):
    deadline = time.monotonic() + SECONDS
    while not (value := condition()):
        assert time.monotonic() < deadline, seen
        time.sleep(0.05)
    return value


def run(kind, *words):
    node, printed = f"celery@{socket.gethostname()}", io.StringIO()
    with contextlib.redirect_stdout(printed):
        arguments = ["-A", "celery_remote", kind, "--json", "-t", str(SECONDS), "-d", node, *words]
        command_line.main(arguments, standalone_mode=False)
    replies = json.loads(printed.getvalue())
    return (replies[0] if kind == "control" else replies)[node]


def note(kind, *words):
    seen.append([" ".join(words), run(kind, *words)])


def note_end(result, last):
    """Wait for the event of this type, and note all that the task has had."""
    own = lambda: [one for one in events if one.get("uuid") == result.id]  # noqa: E731
    until(lambda: any(one["type"] == last for one in own()) and result.ready())
    details = "type", "exception", "terminated", "signum", "expired"
    told = sorted(str([one.get(name) for name in details]) for one in own())
    seen.append([result.id, result.state, type(result.result).__name__, told])


def started(signature, task_id):
    result = signature.apply_async(task_id=task_id)
    until(lambda: result.state == "STARTED" and run("inspect", "active"))
    return result


def stamped(signature, **stamps):
    signature.stamp(**stamps)
    return signature


def listen():
    with app.connection() as connection:
        app.events.Receiver(connection, {"*": events.append}).capture()


def revocations():
    result = started(nap.s(SECONDS), "first")
    state, about = run("inspect", "query_task", "first", "absent")["first"]
    seen.append([state, sorted(about), about["args"]])
    note("control", "terminate", "SIGTERM", "first")
    note_end(result, "task-revoked")
    note("control", "terminate", "SIGTERM", "absent")
    note("control", "revoke", "early")
    note_end(clock.apply_async(task_id="early"), "task-revoked")
    seen.append(sorted(run("inspect", "revoked")))
    note("control", "revoke_by_stamped_headers", "batch=7")
    assert stamped(clock.s(), batch="7").apply_async().get(SECONDS, propagate=False).args
    assert stamped(clock.s(), batch="8").apply_async().get(SECONDS)
    result = started(stamped(nap.s(SECONDS), batch="9"), "stamped")
    replies = app.control.revoke_by_stamped_headers(
        {"batch": "9"}, terminate=True, reply=True, limit=1, timeout=SECONDS
    )
    seen.append(list(replies[0].values()))
    note_end(result, "task-revoked")
    seen.append(
        [
            list(run("control", *words))
            for words in (["terminate", "NONE", "id"], ["revoke_by_stamped_headers", "batch"])
        ]
    )


def failures():
    note_end(app.send_task("unknown", task_id="unknown"), "task-failed")
    note_end(fragile.apply_async(task_id="fragile"), "task-failed")
    note_end(clock.apply_async(task_id="expired", expires=-1), "task-revoked")


def limits():
    note("control", "rate_limit", "unknown", "1/s")
    note("control", "rate_limit", "clock", "often")
    note("control", "rate_limit", "clock", "120/m")
    note("inspect", "registered")
    start = time.time()
    assert max(one.get(SECONDS) for one in [clock.delay() for _ in range(3)]) > start + 0.9
    note("control", "rate_limit", "clock", "0")
    note("control", "time_limit", "nap", "0.2")
    # Celery's worker confirms the new limit, but keeps using the one that it started with.
    if "ADDRESS" in os.environ:
        assert "SoftTimeLimit" in repr(nap.delay(SECONDS).get(SECONDS, propagate=False))


def queues():
    clock.apply_async(countdown=3600, task_id="later")
    (entry,) = until(lambda: run("inspect", "scheduled"))
    seen.append([sorted(entry), entry["priority"], {**entry["request"], "hostname": None}])
    note("inspect", "reserved")
    for command, queue in [("add_consumer", "mail"), ("cancel_consumer", "celery")]:
        note("control", command, queue)
    until(lambda: [one["name"] for one in run("inspect", "active_queues")] == ["mail"])
    # This ends the read that Celery's worker still has open for both queues.
    nap.apply_async([0], queue="mail").get(SECONDS)
    waiting = clock.delay()
    resumed = clock.apply_async(queue="mail").get(SECONDS)
    note("control", "add_consumer", "celery")
    assert waiting.get(SECONDS) > resumed


def the_rest():
    for command in ("enable_events", "disable_events", "disable_events"):
        note("control", command)
    clock.apply_async(task_id="quiet").get(SECONDS)
    # Celery stores the result before it decides whether to send the event.
    until(lambda: not run("inspect", "active"))
    note("control", "enable_events")
    note_end(clock.apply_async(task_id="loud"), "task-succeeded")
    seen.append([one["type"] for one in events if one.get("uuid") == "quiet"])
    note("control", "heartbeat")
    note("control", "pool_restart")
    note("inspect", "double", "21")
    note("inspect", "ping")
    seen.append([sorted(run("inspect", "clock")), type(run("inspect", "memdump")).__name__])


seen, events = [], []


def main():
    until(lambda: app.control.ping(limit=1))
    threading.Thread(target=listen, daemon=True).start()
    until(lambda: events)
    note("control", "enable_events")
    for part in (revocations, failures, limits, queues, the_rest):
        part()
    print(json.dumps(seen))
