"""A user's script for the API of 0.4.0, which test_mixed_releases.py runs as a client: `SCRIPT ADDRESS`.

Each line of its input names a step and two workers, and it answers with the step's value or traceback. A step
gets a view of the client for each worker. It sends tasks to `first`, and passes their values on to `second`.
Workers cannot import this file, so all that it defines travels by value.
"""

import abc
import asyncio
import collections
import contextvars
import dataclasses
import enum
import faulthandler
import functools
import json
import operator
import os
import sys
import tempfile
import threading
import traceback
import typing
import weakref
from pathlib import Path

import mixed_libraries
import numpy as np
from numpy.testing import assert_equal

import isthmus
from isthmus import get_task

#: A step that hangs prints its stacks and ends the program after this time, which is far beyond its need.
STEP_SECONDS = 60

FACTOR = 3
LOCK, REENTRANT = threading.Lock(), threading.RLock()
UNIT = contextvars.ContextVar("unit", default="m")
T = typing.TypeVar("T")
Metres = typing.NewType("Metres", int)
Pair = collections.namedtuple("Pair", "left right")  # noqa: PYI024 - scripts use both forms


class Colour(enum.Enum):
    RED = 1
    BLUE = 2


class Size(typing.TypedDict):
    width: int


class Shape(abc.ABC):
    @property
    @abc.abstractmethod
    def area(self): ...


@dataclasses.dataclass
class Box(Shape, typing.Generic[T]):
    width: T
    height: T

    @property
    def area(self):
        return self.width * self.height

    @functools.cached_property
    def diagonal(self):
        return (self.width**2 + self.height**2) ** 0.5


class Defaults:
    def __init__(self):
        self.known = 1

    def __getattr__(self, name):
        return name.upper()


class Rejected(ValueError):
    def __init__(self, item, *, code):
        super().__init__(f"{item} is rejected")
        self.code = code


class Account:
    def __init__(self, balance):
        self.balance = balance

    def deposit(self, amount):
        self.balance += amount
        return self.balance

    def boxes(self, count):
        yield from boxes(count)


def same(value):
    return value


def scaled(value):
    return value * FACTOR


def adder(amount):
    return lambda value: scaled(value) + amount


@functools.lru_cache(maxsize=32)
def fibonacci(number):
    return number if number < 2 else fibonacci(number - 1) + fibonacci(number - 2)


def guarded(length: Metres) -> str:
    with LOCK, REENTRANT:
        return f"{Metres(length)} {UNIT.get()}"


def reject(item):
    raise Rejected(item, code=7)


def boxes(count):
    for width in range(count):
        yield Box(width, 1)


@isthmus.task(retries=1)
def halved(value):
    return value / 2


def on(worker, client=None):
    return (client or isthmus.current()).options(affinity={"release": worker})


def name_of(view):
    return view.submit(os.getenv, "WORKER_NAME").result()


def packages():
    import isthmus_bridge

    return [str(Path(package.__file__).parents[3]) for package in (isthmus, isthmus_bridge)]


def origins(_, first, second):
    return [packages(), first.submit(packages).result(), second.submit(packages).result()]


def functions(_, first, second):
    async def slowly(value):
        await asyncio.sleep(0)
        return scaled(value)

    calls = [(adder(4), 2), (fibonacci, 20), (guarded, 5), (halved, 9), (functools.partial(scaled), 2)]
    for function, argument in calls:
        returned = first.submit(same, function)
        assert_equal(first.submit(function, argument).result(), function(argument))
        assert_equal(second.submit(lambda f, x: f(x), returned, argument).result(), function(argument))
        assert_equal(returned.result()(argument), function(argument))
    assert_equal(first.submit(adder, 1).result()(2), 7)
    assert_equal(first.options(mode="asyncio").submit(slowly, 2).result(), 6)
    assert_equal(first.options(mode="thread").submit(scaled, 2).result(), 6)


def classes(_, first, second):
    def local_class():
        return enum.Enum("Fruit", "PLUM"), dataclasses.make_dataclass("Crate", ["count"])(2)

    box = Box(3, 4)
    sent = [box, Colour.BLUE, Pair(1, 2), Size, Metres, T, Box[int], Defaults(), weakref.ref(box)]
    *equal, metres, variable, alias, defaults, reference = second.submit(
        same, first.submit(same, sent)
    ).result()
    assert_equal(equal, sent[:4])
    assert_equal([metres.__supertype__, variable, alias], [int, T, Box[int]])
    assert_equal([defaults.known, defaults.other, reference() is equal[0]], [1, "OTHER", True])
    assert_equal(first.submit(lambda box: (box.area, box.diagonal), box).result(), (12, 5))
    fruit, crate = second.submit(same, first.submit(local_class)).result()
    assert_equal([fruit.PLUM.value, crate.count], [1, 2])


def arrays(_, first, second):
    # The largest goes through the object stores.
    large, repeated = np.arange(1 << 18), np.broadcast_to(np.arange(100), (100, 100))
    strided = np.lib.stride_tricks.as_strided(large, (3, 3), (0, 2 * large.itemsize))
    for array in (np.arange(6).reshape(2, 3).T, repeated, strided, large):
        assert_equal(second.submit(operator.neg, first.submit(same, array)).result(), -array)
    # Newer writers fill the segments of a repeated size again, which a release would refuse.
    for number in range(5):
        assert_equal(
            second.submit(operator.neg, first.submit(same, large + number)).result(), -large - number
        )
    with tempfile.NamedTemporaryFile() as file:
        large.tofile(file.name)
        for mode in ("r", "r+"):
            mapped = np.memmap(file.name, large.dtype, mode)[5:]
            assert_equal(second.submit(same, first.submit(same, mapped)).result(), large[5:])


def futures_and_maps(_, first, second):
    box = first.submit(Box, 2, height=first.put(3))
    assert_equal(second.submit(lambda each: each["boxes"][0].area, {"boxes": [box]}).result(), 6)
    assert_equal(list(first.map(Box, range(50), range(50), chunksize=8)), [Box(n, n) for n in range(50)])
    assert_equal(list(second.map(scaled, [first.submit(scaled, n) for n in range(3)])), [0, 9, 18])
    assert_equal(list(first.map(scaled, range(500))), list(range(0, 1500, 3)))


def graphs(_, first, second):
    graph = {"a": first.submit(scaled, 1), "b": (scaled, "a"), "c": (sum, ["a", (scaled, "b")]), "d": "c"}
    assert_equal(second.get(graph, ["b", "d"]), (9, 30))
    assert_equal(first.compute(halved.delayed(halved.delayed(8))).result(), 2)


def errors(_, first, second):
    def throw(error):
        raise error

    def nested(worker, *call):
        return on(worker).submit(*call).result()

    worker = name_of(second)
    failing = isthmus.command("sh", "-c", "exit 3")
    for submit in (first.submit, functools.partial(first.submit, nested, worker)):
        error = submit(reject, "plum").exception()
        assert_equal([type(error), error.code], [Rejected, 7])
        error = submit(failing).exception()
        assert_equal([type(error), error.returncode], [isthmus.CommandFailed, 3])
        assert_equal(type(submit(lambda: isthmus.current().get_actor("x")).exception()), isthmus.UnknownActor)
        assert_equal(type(submit(threading.Lock).exception()), isthmus.NotSerializable)
        for kind in (isthmus.QueueFull, isthmus.TaskTimeout, isthmus.WorkerLost, isthmus.LimitExceeded):
            assert_equal(type(submit(throw, kind("on purpose")).exception()), kind)
    assert_equal(type(second.submit(scaled, first.submit(reject, "fig")).exception()), Rejected)
    assert_equal(type(first.submit(lambda: list(on(worker).map(reject, "ab"))).exception()), Rejected)


def nested_tasks(_, first, second):
    def outer(worker):
        inner = on(worker)
        areas = inner.map(lambda box: box.area, [inner.submit(Box, n, 2) for n in range(3)])
        return list(areas), list(inner.stream(boxes, 1)), inner.get({"a": (scaled, 2)}, "a")

    worker = name_of(second)
    assert_equal(first.submit(outer, worker).result(), ([0, 2, 4], [Box(0, 1)], 6))


def actors_and_streams(_, first, second):
    account = first.actor(Account, 10)
    assert_equal(account.deposit(second.submit(scaled, 1)).result(), 13)
    assert_equal(second.submit(lambda actor: actor.deposit(1).result(), account).result(), 14)
    assert_equal(second.submit(lambda method: method(1).result(), account.deposit).result(), 15)
    assert_equal(second.submit(same, account).result().deposit(1).result(), 16)
    assert_equal(list(account.boxes.stream(2)), list(boxes(2)))
    account.kill()
    assert_equal(type(account.deposit(1).exception()), isthmus.ActorEnded)
    with first.actor_pool(Account, 0, size=1) as pool:
        assert_equal(list(pool.map("deposit", [1, 2])), [1, 3])
    assert_equal(list(first.stream(boxes, 3)), list(boxes(3)))


def handles_of(client, name):
    return {
        "queue": client.queue(name, max_deliveries=3),
        "topic": client.topic(name),
        "lock": client.lock(name),
        "semaphore": client.semaphore(f"{name}-doors", 2),
        "counter": client.counter(name),
        "event": client.event(f"{name}-used"),
        "cache": client.cache(name),
        "metric": isthmus.metrics.counter("mixed_total"),
        "job": client.enqueue(Box, 1, 2, rate=isthmus.Rate(name, 100)),
        "schedule": client.schedule(name, "0 3 1 1 *", scaled, 1),
        "others": [isthmus.command("echo"), isthmus.swift("lexical"), isthmus.Rate(name, 100)],
    }


def use(handles):
    with handles["lock"], handles["semaphore"]:
        number = handles["counter"].add()
        handles["cache"].put(f"box {number}", Box(number, 1))
        handles["queue"].put(handles["job"].result()).result()
        handles["topic"].publish(Colour.RED).result()
        handles["event"].set()
        handles["metric"].add()
        assert_equal(handles["schedule"].next.hour, 3)
    return handles


def check_two_uses(handles, news):
    assert_equal([handles["counter"].get(), handles["event"].is_set()], [2, True])
    for count in (1, 2):
        message = handles["queue"].get()
        message.ack()
        assert_equal(dataclasses.astuple(message.value), (1, 2))
        assert_equal([handles["cache"][f"box {count}"].area, next(news).name], [count, "RED"])
    assert handles["metric"] is isthmus.metrics.counter("mixed_total")
    assert_equal(handles["others"][:2], [isthmus.command("echo"), isthmus.swift("lexical")])


def services(client, first, second):
    handles = handles_of(client, os.urandom(4).hex())
    with handles["topic"].subscribe() as news:
        check_two_uses(second.submit(use, first.submit(use, handles)).result(), news)


def jobs(client, first, second):
    def work(box):
        isthmus.report_progress(1, 2, "half")
        return reject("pear") if get_task().attempt == 1 else box.area

    affinity = {"release": name_of(first)}
    job = client.enqueue(work, Box(2, 3), retries=1, retry_on=Rejected, backoff=0.01, affinity=affinity)
    assert_equal(second.submit(lambda job: (job.result(), job.status().message), job).result(), (6, "half"))
    orders, areas = (client.queue(os.urandom(4).hex()) for _ in range(2))
    orders.serve(lambda box: areas.put(box.area).result(), affinity=affinity)
    second.submit(lambda: orders.put(Box(4, 5)).result()).result()
    assert_equal(areas.get().value, 20)
    orders.unserve()


def failed_jobs(client, first, second):
    def work(box):
        print("measuring")
        return reject("pear") if get_task().attempt == 1 else box.area

    def inspect(job):
        return job.arguments(), job.details().stdout

    # Other steps share the cluster, and a selection concerns all functions of one name.
    work.__name__ = work.__qualname__ = f"work_{os.urandom(4).hex()}"
    jobs = [client.enqueue(work, Box(2, n), affinity={"release": name_of(first)}) for n in (3, 4)]
    for job in jobs:
        np.testing.assert_raises(Rejected, job.result)
    assert_equal(second.submit(inspect, jobs[0]).result(), (((Box(2, 3),), {}), "measuring\n"))
    selection = client.find_jobs(function=work)
    assert_equal([selection.pause(), jobs[0].retry(), selection.retry().changed], [True, True, 1])
    assert selection.resume()
    assert_equal([job.result() for job in jobs], [6, 8])
    jobs[0].delete()
    assert_equal([selection.delete().changed, list(selection)], [1, []])


def commands_and_swift(_, first, second):
    numbers = first.submit(isthmus.command("seq", 3))
    done = second.submit(isthmus.command("sort", "-r", input=numbers, text=True))
    assert_equal(first.submit(same, done.result()).result().stdout, "3\n2\n1\n")
    report = first.submit(isthmus.swift("lexical"), second.submit(same, __file__))
    assert_equal(second.submit(operator.getitem, report, "path").result(), __file__)


def shipped_code(_, first, second):
    workers = [name_of(view) for view in (first, second)]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "town.txt").write_text("Corinth")
        Path(folder, "tariffs.py").write_text("import os\ndef region(): return os.environ['REGION']\n")

        def label(worker=None):
            import tariffs

            own = f"{tariffs.region()} {Path('town.txt').read_text()}"
            return [own, on(worker).submit(label).result()] if worker else own

        with isthmus.Client(sys.argv[1], working_dir=folder, env={"REGION": "south"}) as client:
            assert_equal(on(workers[0], client).submit(label, workers[1]).result(), ["south Corinth"] * 2)


def drawn(*_):
    return os.urandom(8).hex()


def drawn_with_our_names():
    isthmus.metrics.counter("draws_total").add()
    try:
        return f"{get_task().attempt} {halved(1)} {isthmus.current().counter('draws').add()} {drawn()}"
    except isthmus.ServiceError:
        return None


def cached_draws(client, first, _, folder=None):
    """Random values, so another run returns the same only if it finds the results."""
    cached = first.options(cache=folder or True)
    handles = [client.queue("jobs"), client.lock("ledger"), client.counter("hits"), client.cache("cache")]
    values = [1, Box(1, 2), Colour.RED, Metres, np.arange(3), adder(1), halved, isthmus.command("echo")]
    futures = {type(value).__name__: cached.submit(drawn, value) for value in [*values, *handles]}
    futures["our names"] = cached.submit(drawn_with_our_names)
    futures["a future"] = cached.submit(drawn, futures["our names"])
    return client.gather(futures) | {"map": list(cached.map(drawn, "ab"))}


def forget_draws(client, *_):
    client.cache("isthmus.tasks").clear()


def record_metrics(_, first, __, name):
    def add(counter):
        counter.add()
        isthmus.metrics.flush()

    add(isthmus.metrics.counter(name))
    first.submit(add, isthmus.metrics.counter(name)).result()


def leave(client, first, _, name):
    """Leaves named things for `take` in another client."""
    account = first.actor(Account, 5, name=name, detached=True)
    handles = handles_of(client, name)
    client.queue(f"{name}-handles").put((handles, account, account.deposit, use)).result()
    client.cache(name).put("function", adder(2))
    with client.detached(name) as batch:
        batch.submit(Box, 2, 2)
        batch.submit(reject, "lime")
    return handles["job"].id


def take(client, _, second, name, job):
    handles, account, method, their_use = client.queue(f"{name}-handles").get().value
    with client.topic(name).subscribe() as news:
        check_two_uses(second.submit(use, their_use(handles)).result(), news)
    deposits = [account.deposit, method, client.get_actor(name).deposit]
    assert_equal([deposit(1).result() for deposit in deposits], [6, 7, 8])
    account.kill()
    assert_equal([client.job(job).result().area, client.cache(name)["function"](1)], [2, 5])
    box, rejected = client.attach(name)
    assert_equal([box.result().area, rejected.exception().code], [4, 7])
    assert client.unschedule(name)


def main():
    steps = vars(mixed_libraries) | globals()
    answers, sys.stdout = sys.stdout, sys.stderr
    with isthmus.Client(sys.argv[1]) as client:
        for line in sys.stdin:
            step, first, second, *arguments = json.loads(line)
            faulthandler.dump_traceback_later(STEP_SECONDS, exit=True)
            try:
                answer = {"value": steps[step](client, on(first), on(second), *arguments)}
            except Exception:
                answer = {"error": traceback.format_exc()}
            faulthandler.cancel_dump_traceback_later()
            print(json.dumps(answer), file=answers, flush=True)


if __name__ == "__main__":
    main()
