"""Tasks that leave a trace when they are called, and the comparison of that with the answers of `cancel`."""

import os
import time


def noted(log, number, *_after, seconds=0.001):
    with open(log, "a") as file:
        file.write(f"{number}\n")
    time.sleep(seconds)
    return number


def gated(gate):
    while not os.path.exists(gate):
        time.sleep(0.005)


def in_backlog(log, number, *_after):
    """Late tasks wait for `check_answers`. Otherwise workers that keep up with a client leave no backlog."""
    if number >= 2_000:
        gated(log.with_suffix(".answered"))
    return noted(log, number)


def check_answers(futures, answers, log):
    """Exactly those tasks have run for which the answer was False, and these have their values."""
    log.with_suffix(".answered").touch()
    kept = [number for number, answer in enumerate(answers) if not answer]
    assert len(kept) < len(futures)
    assert [futures[number].result(60) for number in kept] == kept
    assert sorted(set(map(int, log.read_text().split()))) == kept
