"""The plugin with which a group of calls is claimed at Dask's scheduler. It is sent as text."""

from __future__ import annotations

__all__ = ["CLAIMS_TEXT"]

CLAIMS_TEXT = """
import asyncio
import collections
from distributed.diagnostics.plugin import SchedulerPlugin

FORGOTTEN_MAX = 10_000

class Claims(SchedulerPlugin):
    name = plugin_name
    idempotent = True

    async def start(self, scheduler):
        self.claimed = set()
        self.forgotten = collections.deque()
        self.left_out = {}
        self.tasks = scheduler.tasks
        scheduler.handlers["isthmus_await"] = self.await_keys
        scheduler.handlers["isthmus_claim"] = self.claim
        scheduler.handlers["isthmus_claimed"] = self.which
        scheduler.handlers["isthmus_leave_out"] = self.leave_out
        scheduler.handlers["isthmus_resources"] = lambda: [w.resources for w in scheduler.workers.values()]

    def claim(self, name):
        # A worker may begin a task that was just cancelled and forgotten.
        if name in self.claimed or f"{name}-run" not in self.tasks:
            return None
        self.claimed.add(name)
        return list(self.left_out.pop(name, ()))

    def leave_out(self, places):
        for name in places.keys() - self.claimed:
            self.left_out.setdefault(name, set()).update(places[name])
        return self.which(places)

    def which(self, names):
        return [name for name in names if name in self.claimed]

    async def await_keys(self, keys, seconds):
        # The client that has submitted them may have told its backend first.
        while any(key not in self.tasks for key in keys):
            if seconds <= 0:
                return False
            await asyncio.sleep(0.01)
            seconds -= 0.01
        return True

    def transition(self, key, start, finish, *args, **kwargs):
        if finish == "forgotten":
            name = str(key).removesuffix("-run")
            self.left_out.pop(name, None)
            # Dask also forgets a running task that has lost its arguments, before its backend hears of it.
            self.forgotten.append(name)
            if len(self.forgotten) > FORGOTTEN_MAX:
                self.claimed.discard(self.forgotten.popleft())
"""
