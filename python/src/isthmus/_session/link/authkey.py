"""Sends the authentication key of `multiprocessing` to executors, which need it for proxies of managers."""

from __future__ import annotations

import multiprocessing.process
import pickle

from isthmus_bridge.runtime import authkey

from ..._protocol import client_records, wire
from .outbox import Outbox


def share(outbox: Outbox, is_local: bool) -> None:
    """Send the key to the executors of this session, once, and only if they are on this machine."""
    if outbox.shares_authkey or not is_local:
        return
    key = bytes(multiprocessing.process.current_process().authkey)
    payload, _ = wire.payload(wire.PICKLE, pickle.dumps(((key,), {}), 5), ())
    with outbox.lock:
        if outbox.shares_authkey:
            return
        outbox.shares_authkey = True
        number = outbox.define(wire.KIND_PYTHON, wire.PICKLE, pickle.dumps(authkey.use, 5), [])
        outbox.add(client_records.setup(number, payload, 0), [])
