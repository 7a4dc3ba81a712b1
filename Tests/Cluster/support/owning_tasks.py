"""Actors that hold things, and tasks that start programs."""

import asyncio
import itertools
import subprocess

import isthmus


class Keeper:
    def begin(self, name, **where):
        client = isthmus.current()
        self.held, self.message = client.lock(name).acquire(), client.queue(name, **where).get()
        self.news = client.topic(name, **where).subscribe()

    def commit(self):
        self.message.ack().result()
        self.held.release()
        return [self.message.value, next(self.news)]

    def words(self):
        yield from itertools.count()

    def start(self, script):
        self.server = subprocess.Popen(["sh", "-c", script])
        return self.server.pid

    def run(self, script):
        return run_script(script)


class AsyncKeeper(Keeper):
    async def commit(self):
        return Keeper.commit(self)


def run_script(script):
    return subprocess.run(["sh", "-c", script], check=False).returncode


async def await_script(script):
    return await (await asyncio.create_subprocess_shell(script)).wait()
