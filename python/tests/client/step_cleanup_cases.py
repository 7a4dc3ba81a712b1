"""A program that waits in every kind of block, and compares what `cleanup.place` says with what then runs."""

import asyncio
import contextlib
import itertools
import re
import runpy
import sys
import textwrap
import types

place = runpy.run_path(sys.argv[1], run_name="isthmus.cleanup")["place"]

#: Each has `$` where the job waits. They run nothing early, unless `ran` is in them.
BLOCKS = [
    "$",
    "try:\n $\nexcept Exception:\n pass",
    "try:\n $\nexcept (KeyError, asyncio.TimeoutError) as error:\n print(error)\nexcept OSError:\n raise",
    "narrow = KeyError\ntry:\n $\nexcept narrow:\n pass",
    "try:\n {}[0]\nexcept KeyError as error:\n $",
    "try:\n pass\nfinally:\n pass\n$",
    "with contextlib.nullcontext():\n pass\n$",
    "for _ in range(1):\n $",
    "try:\n $\nfinally:\n ran()",
    "try:\n $\nexcept:\n ran()\n raise",
    "try:\n $\nexcept KeyError:\n pass\nexcept BaseException as error:\n ran()\n raise",
    "try:\n $\nexcept (KeyError, asyncio.CancelledError):\n ran()\n raise",
    "try:\n $\nexcept [BaseException][0]:\n ran()\n raise",
    "try:\n {}[0]\nexcept KeyError:\n $\nfinally:\n ran()",
    "with contextlib.ExitStack() as stack:\n stack.callback(ran)\n $",
]
ASYNC_BLOCKS = [
    "async for _ in once():\n $",
    "async with contextlib.AsyncExitStack() as stack:\n stack.callback(ran)\n $",
]


async def once():
    yield


exec(compile("def staged(done):\n try:\n  yield\n finally:\n  done()", "job.py", "exec"))
#: A module keeps this generator, so the end of a job does not close it.
ENTERED = contextlib.contextmanager(globals()["staged"])(int)
ENTERED.__enter__()


class Awaitable:
    def __init__(self, coroutine):
        self.coroutine = coroutine

    def __await__(self):
        return self.coroutine.__await__()


def nested(outer, inner):
    lines = [
        textwrap.indent(inner, line.partition("$")[0]) if "$" in line else line for line in outer.split("\n")
    ]
    return "\n".join(lines)


def check(head, body, run):
    calls, places = [], []

    def wait():
        places.append(place(None))
        raise asyncio.CancelledError

    space = {**globals(), "ran": lambda: calls.append(1), "wait": wait}
    exec(compile(nested(f"{head} job():\n $", body), "job.py", "exec"), space)
    run(space["job"], places)
    assert bool(calls) == bool(re.search(r"\bran\b", body)), body
    assert (places[0] or "").startswith("job.py:") == bool(calls), (places, body)


def in_thread(job, _):
    with contextlib.suppress(asyncio.CancelledError):
        job()


def in_other_task(job, places):
    async def outer():
        await Awaitable(job())

    async def look():
        task = asyncio.ensure_future(outer())
        await asyncio.sleep(0)
        places.append(place(asyncio.get_running_loop()))
        task.cancel()

    asyncio.run(look())


for blocks in itertools.product(BLOCKS, repeat=2):
    for call in "wait()", "[wait() for _ in range(1)]":
        check("def", nested(nested(*blocks), call), in_thread)
for blocks in itertools.product(BLOCKS + ASYNC_BLOCKS, repeat=2):
    check("async def", nested(nested(*blocks), "await asyncio.Event().wait()"), in_other_task)
for block in "for _ in enumerate(staged(ran)):\n $", "rows = staged(ran)\nnext(rows)\n$":
    # The `with` of the caller would be found first, unless it is that of an executor.
    executor = {"__name__": "isthmus_bridge.executors.test", "contextlib": contextlib, "asyncio": asyncio}
    check("def", nested(block, "wait()"), types.FunctionType(in_thread.__code__, executor))
print("all agree")
