"""Jobs that submit tasks, and work that needs its client."""

from __future__ import annotations

import time

import cluster_tasks as tasks

import isthmus


def after_gate(gate, log, line):
    tasks.wait_for_file(gate)
    tasks.append(log, line)


def fan_out(gate, log, depth=1):
    if depth > 1:
        isthmus.current().submit(fan_out, gate, log, depth - 1)
        return
    for number in range(10):
        isthmus.current().submit(after_gate, gate, log, str(number))
    tasks.append(f"{log}.submitted", "all")


def handle(message):
    log, number = message
    with isthmus.current().detached("mail") as batch:
        batch.submit(tasks.append, log, str(number))
    return isthmus.current().submit(tasks.sleep_then, 0.02, 0).result()


def train(rank, log):
    tasks.append(log, "rank")
    tasks.wait_for_file(f"{log}.never")


def objective(log, trial):
    tasks.append(log, "trial")
    while True:
        trial.suggest_float("x", 0, 1)


def invoice(folder, order):
    attempt = isthmus.get_task().attempt
    print("attempt", attempt)
    if not (folder / "database").exists():
        raise ConnectionError(f"order {order} has no database")
    tasks.append(folder / "sent", str(order))
    return attempt


def fail_at_gate(folder):
    attempt = isthmus.get_task().attempt
    tasks.append(folder / "log", str(attempt))
    tasks.wait_for_file(folder / str(attempt))
    raise ValueError(f"attempt {attempt}")


def call_api(log, up):
    tasks.append(log, repr(time.time()))
    if not up.exists():
        raise ConnectionError("the API is down")


def throttled(log, snoozes, seconds):
    tasks.append(log, str(isthmus.get_task().attempt))
    if len(log.read_text().split()) <= snoozes:
        raise isthmus.Snooze(seconds)
    return "through"


def edit(log, text, gate=None):
    tasks.append(log, text)
    if gate is not None:
        tasks.wait_for_file(gate)
    return text


def order_with_steps(folder, order):
    isthmus.step("count", len, order).result()
    isthmus.sleep("pause", 0)
    return isthmus.step("invoice", invoice, folder, order).result()
