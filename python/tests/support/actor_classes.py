"""Classes of actors. Each actor imports this module in a new process, so it must stay light."""

import asyncio
import os
import threading


class Notes:
    def __init__(self, *first, stopped=None):
        self.notes, self.stopped = list(first), stopped

    def add(self, note):
        self.notes.append(note)
        return len(self.notes)

    def all(self):
        return self.notes

    def run(self, function, *args):
        return function(*args)

    def count(self, end):
        yield from range(end)

    def crash_once(self, marker):
        if not marker.exists():
            marker.touch()
            os._exit(1)
        return self.notes

    def __stop__(self):
        if self.stopped:
            self.stopped.write_text(str(len(self.notes)))


class Saved(Notes):
    def add_and_stall(self, note):
        yield Notes.add(self, note)
        threading.Event().wait()

    def __checkpoint__(self):
        return self.notes

    def __restore__(self, state):
        self.notes = state


class SavedAsync(Saved):
    async def add(self, note):
        await asyncio.sleep(0)
        return super().add(note)

    async def add_and_stall(self, note):
        yield Notes.add(self, note)
        await asyncio.Event().wait()


class Gate:
    def __init__(self):
        self.inside = self.most = 0
        self.open = asyncio.Event()
        self.background = asyncio.create_task(asyncio.Event().wait())

    async def enter(self, count):
        self.inside += 1
        self.most = max(self.most, self.inside)
        if self.inside == count:
            self.open.set()
        await self.open.wait()
        self.inside -= 1

    async def count(self, end):
        for number in range(end):
            yield number

    def facts(self):
        return self.most, self.background.done()


class Scale:
    """`size` and `name` are also settings of actors."""

    def __init__(self, size=1, name=None):
        self.size = size
        if name is not None:
            with name.open("a") as log:
                print(os.getpid(), file=log)

    def __call__(self, batch):
        return [self.size * item for item in batch]

    def inverse(self, batch):
        return [1 / item for item in batch]
