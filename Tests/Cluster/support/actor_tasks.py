"""Actors and concurrent tasks for the tests of this folder."""

from __future__ import annotations

import asyncio
import os
import time


class Notes:
    def __init__(self):
        self.notes = []

    def add(self, note):
        self.notes.append(note)

    def facts(self):
        return os.getpid(), self.notes

    def hold(self, started, until):
        started.touch()
        while not until.exists():
            time.sleep(0.005)
        return os.getpid()


class Saved(Notes):
    checkpoint_seconds = 0

    def __checkpoint__(self):
        return self.notes

    def __restore__(self, state):
        self.notes = state


class SavedWhenMoved(Saved):
    checkpoint_seconds = float("inf")


async def hold(log, until):
    with log.open("a") as file:
        file.write(f"{os.getpid()}\n")
    while not until.exists():
        await asyncio.sleep(0.005)
    return os.getpid()
