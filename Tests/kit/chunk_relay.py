"""For tests that stand between a peer and a chunk port, and alter its messages."""

from __future__ import annotations

import contextlib
import threading

#: A second loopback address. A peer that has reached the scheduler there looks for its chunk port there too.
DETOUR = "127.0.0.2"


@contextlib.contextmanager
def running(step):
    """Call `step` over and over in a thread."""
    stop = threading.Event()

    def loop():
        while not stop.is_set():
            step()

    thread = threading.Thread(target=loop)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def flipped(chunk):
    head, box = chunk
    return [head, box[:100] + bytes([box[100] ^ 1]) + box[101:]]


def relabelled(chunk, like):
    """The content of one chunk with the nonce, and so the position, of another."""
    return [chunk[0], like[1][:12] + chunk[1][12:]]
