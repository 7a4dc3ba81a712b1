"""Consumes the queue "jobs" until it is killed, and appends to a file what it gets and what is confirmed."""

from __future__ import annotations

import os
import sys

import isthmus

if __name__ == "__main__":
    address, path = sys.argv[1:]
    log = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    for message in isthmus.Client(address, lease=3).queue("jobs").consume():
        os.write(log, b"got %d %d\n" % (message.value, message.id))
        confirmation = message.ack()
        if message.value % 500 == 0 and confirmation.exception() is None:
            os.write(log, b"acknowledged %d %d\n" % (message.value, message.id))
