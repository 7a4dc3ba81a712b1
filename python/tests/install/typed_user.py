"""A program that uses the client, which `test_typing.py` checks with mypy and pyright.

They must report an error in exactly the lines that end with `# wrong`.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
from collections.abc import Iterator
from typing import Any, TypeVar

import isthmus
from isthmus import Client, Future, as_completed, swift, task, wait

T = TypeVar("T")


def add(x: int, y: int = 1) -> int:
    return x + y


def total(numbers: list[int], factor: int = 1) -> int:
    return sum(numbers) * factor


def table(numbers: dict[str, int]) -> list[str]:
    return list(numbers)


async def fetch(url: str) -> bytes:
    await asyncio.sleep(0)
    return url.encode()


class Model:
    def __init__(self, size: int) -> None:
        self.size = size

    def score(self, value: float) -> float:
        return value * self.size


@task
def halve(value: float) -> float:
    return value / 2


@task(retries=2, timeout=1.5, resources={"cpu": 0.5, "memory": "1GB"}, retry_on=(OSError, "KeyError"))
def join(words: list[str], by: str = " ") -> str:
    return by.join(words)


def values(client: Client) -> None:
    number: Future[int] = client.submit(add, 1, y=2)
    result: int = number.result()
    words: Future[list[str]] = client.submit(str.split, "a b")
    power: int = client.submit(pow, 2, 10).result()
    maker: Future[Model] = client.submit(Model, 3)
    score: float = client.submit(Model(2).score, 1.5).result()
    lazily: int = client.submit(lambda: 1).result()
    native: object = client.submit(swift("tokenize"), "text").result()
    outcome = number.outcome
    print(result, words, power, maker, score, lazily, native, outcome and outcome.worker)


def graphs(client: Client) -> None:
    one = client.submit(add, 1)
    words = client.submit(str.split, "a b")
    both: Future[int] = client.submit(add, one, one)
    length: Future[int] = client.submit(len, words)
    many: Future[int] = client.submit(total, [one, both], 2)
    factor: Future[int] = client.submit(total, [1, 2], factor=one)
    named: Future[list[str]] = client.submit(table, {"one": one, "both": both})
    kept: Future[list[str]] = client.submit(table, numbers=client.submit(dict, one=1))
    later: Future[float] = halve.submit(length)
    text: str = join.submit(words, by="-").result()
    plain: float = halve(3.0)
    node = join.delayed(["a"], by=",")
    value: Future[str] = client.compute(node)
    texts: list[Future[Any]] = client.compute([node, node], backend="ray", timeout=5)
    print(many, factor, named, kept, later, text, plain, value, texts)


class Collection:
    def __dask_graph__(self) -> dict[str, int]:
        return {"a": 1}


def dask_collections(client: Client) -> None:
    one: Future[Any] = client.compute(Collection(), backend="dask")
    several: list[Future[Any]] = client.options(kind="dataframe").compute([Collection()])
    print(one, several)


def collections(client: Client) -> None:
    futures = [client.submit(add, n) for n in range(3)]
    names = dict.fromkeys(futures, "some")
    for future in as_completed(futures, timeout=10):
        print(names[future], future.result() + 1, future.task_id)
    for plain in concurrent.futures.as_completed(futures):
        print(plain.result() + 1)
    done, rest = wait(futures, return_when=isthmus.FIRST_COMPLETED)
    print([future.result() + 1 for future in done], len(rest))
    sums: Iterator[int] = client.map(add, range(3), range(3), timeout=5, chunksize=2)
    floats: list[float] = list(client.options(retries=1).map(halve, [1.0, 2.0]))
    shown: list[int] = list(client.map(lambda n: n + 1, [1, 2], progress=True))
    print(sums, floats, shown, isthmus.progress(futures)[0].result() + 1)


async def coroutines(client: Client) -> bytes:
    body: bytes = await client.submit(fetch, "a")
    future: Future[bytes] = await client.submit_async(fetch, "a")
    number: int = await client.submit(add, 1)
    return body * number + await future


def options(client: Client) -> None:
    view = client.options(retries=2, timeout=3, name="quick", priority=-1, result="neutral", mode="process")
    view.options(affinity={"zone": "a"}, spread=True, deadline=None, backoff=0.5).submit(add, 1).result()
    client.options(backend="ray", kind="ml", fallback=False).submit(add, 1).result()
    Client(max_workers=2, forward_output=True, initializer=print, initargs=("ready",)).shutdown()
    client.cancel_all(running=True)


def scale(value: int, by: float, words: str) -> str:
    return words * value


async def both(first: int, second: int) -> int:
    return first + second


def mixed(client: Client) -> None:
    one, words, many = client.submit(abs, 1), client.submit(str, 2), [client.submit(abs, 3)]
    text: Future[str] = client.submit(scale, one, 1.5, words)
    named: Future[str] = client.submit(scale, one, by=1.5, words="a")
    later: Future[str] = client.submit(scale, 2, by=client.submit(float, 3), words=words)
    number: Future[int] = client.submit(both, one, 2)
    large: Future[int] = client.submit(max, one, one)
    length: Future[int] = client.submit(total, many, one)
    size: Future[int] = client.submit(lambda a, b: len(a) + b, many, one)
    print(text, named, later, number, large, length, size)


def missing(client: Client) -> None:
    one, words = client.submit(abs, 1), client.submit(str, 2)
    client.submit(scale)  # wrong
    client.submit(scale, 1)  # wrong
    client.submit(scale, 1, 2.5)  # wrong
    client.submit(add)  # wrong
    client.submit(add, 1, 2, 3)  # wrong
    client.submit(add, one, 2, 3)  # wrong
    client.submit(scale, one)  # wrong
    client.submit(scale, one, 2.5)  # wrong
    client.submit(scale, one, 2.5, words, 3)
    client.submit(total)  # wrong
    client.submit(total, [one], 1, 2)  # wrong
    client.submit(both, 1)  # wrong
    client.submit(both, 1, one, 2)  # wrong
    client.submit(add, words, 2)  # wrong
    client.submit(scale, 1, 2.5).result()  # wrong
    kept: Future[str] = client.submit(scale, 1)  # wrong
    halve.submit()  # wrong
    print(kept)


async def missing_in_a_coroutine(client: Client) -> None:
    await (await client.submit_async(scale, 1)).result()  # wrong
    future: Future[str] = await client.submit_async(scale, 1)  # wrong
    await client.submit_async(add, 1, 2, 3)  # wrong
    print(future)


def errors(client: Client) -> None:
    client.submit(add, "x")  # wrong
    client.submit(add, 1, "x")  # wrong
    client.submit(add, 1, z=3)  # wrong
    client.submit(fetch, 1)  # wrong
    client.submit(Model, "large")  # wrong
    client.options(retries=1).submit(add, "x")  # wrong
    halve.submit("x")  # wrong
    client.map(add, ["x"])  # wrong
    client.options(retrys=2)  # wrong
    client.options(timeout="3")  # wrong
    client.options(mode="fibre")  # wrong
    client.options(kind="fast")  # wrong
    client.options(fallback="no")  # wrong
    client.compute(halve.delayed(1), retrys=2)  # wrong
    client.compute(1)  # wrong
    task(bogus=1)  # wrong
    halve.options(retries="two")  # wrong
    words: str = client.submit(add, 1).result()  # wrong
    Client(slots="two")  # wrong
    print(words)


async def jobs(client: Client) -> None:
    job = client.enqueue(add, 1, key="one", delay=2, retries=3, limit=isthmus.Limit("a"))
    body = await client.enqueue_async(fetch, "a")
    named = client.enqueue(scale, 1, kwargs={"by": 1.5, "words": "a"})
    kept: isthmus.Job[int] = client.job(job.id)
    print(job.result() + 1, body.result().decode(), named.result().upper(), kept)
    client.enqueue(print, "a", 1).result()
    client.enqueue(str.upper, "a").result().lower()
    client.enqueue(swift("tokenize"), "text").result().anything()
    client.enqueue(lambda: 1).result().bit_length()
    for ended in as_completed([job]):
        print(ended.id, ended.result() + 1)
    print(wait([job]).done.pop().id, isthmus.progress([job])[0].id, client.gather([job, body]))
    print((await isthmus.wait_async([job])).done.pop().id)
    client.enqueue(add, "x")  # wrong
    client.enqueue(add)  # wrong
    client.enqueue(add, 1, 2, 3)  # wrong
    client.enqueue(add, client.submit(add, 1))  # wrong
    client.enqueue(add, 1, delay="soon")  # wrong
    client.enqueue(add, 1, y=2)  # wrong
    await client.enqueue_async(fetch, 1)  # wrong
    job.result().upper()  # wrong
    body.result().bit_length()  # wrong
    named.result().bit_length()  # wrong
    next(as_completed([job])).result().upper()  # wrong


def same(value: T) -> T:
    return value


async def steps() -> None:
    one = isthmus.step("one", add, 1, retries=2)
    words = isthmus.step("words", str.upper, "a")
    body = isthmus.step("body", fetch, words)
    text = isthmus.step("text", scale, one, one, words)
    many = isthmus.step("many", total, [one, 2], one)
    named = isthmus.step("named", scale, one, kwargs={"by": 1.5, "words": words})
    print((await body).decode(), text.result().upper(), many.result() + 1, named.result().upper())
    isthmus.step("table", table, {"one": one, "two": 2}).result().sort()
    isthmus.step("items", "{} items".format, one).result().upper()
    isthmus.step("sum", sum, [one, one]).result().bit_length()
    isthmus.step("lambda", lambda number: number + 1, one)
    isthmus.step("length", lambda items: len(items) + 1, [1, 2]).result().bit_length()
    isthmus.step("largest", max, [1.5, 2.5]).result()
    isthmus.step("same", same, one).result().bit_length()
    isthmus.step("print", print, 1, one, 3, 4)
    isthmus.step("swift", swift("tokenize"), words).result().anything()
    print([step.name for step in as_completed([one, many])])
    isthmus.step("a", add, "x")  # wrong
    isthmus.step("b", add, words)  # wrong
    isthmus.step("c", scale, one)  # wrong
    isthmus.step("d", add, 1, retrys=2)  # wrong
    one.result().upper()  # wrong
    body.result().bit_length()  # wrong


class Shop:
    def __init__(self, prices: list[int], name: str = "") -> None:
        self.prices = prices

    async def price(self, item: int) -> int:
        return self.prices[item]


async def actors(client: Client) -> None:
    one = client.submit(add, 1)
    model = client.actor(Model, one, restarts=2)
    shop = client.actor(Shop, [one, 2], "tea")
    some: isthmus.Actor = client.actor(Model, size=3)
    by_name: isthmus.ActorMethod = some.score
    score = model.options(timeout=1).method(Model.score)
    print(score(1.5).result().hex(), score(one).result().hex(), score(value=one), by_name("any").result())
    print(shop.method(Shop.price)(0).result() + 1, next(score.map([1.5])).hex())
    client.actor(swift("Tally"), 1).add(1).result().anything()
    client.actor(Model, "large")  # wrong
    client.actor(Model, 1, 2)  # wrong
    client.actor(Model, 1, restarts="often")  # wrong
    model.method(Shop.price)  # wrong
    score("x")  # wrong
    score().result()  # wrong
    score.options(timeout=1)(1.5).result().upper()  # wrong
    (await client.actor_async(Model, 1)).method(Shop.price)  # wrong


def pools(client: Client) -> None:
    with client.actor_pool(Model, 3, size=2) as pool:
        some: isthmus.ActorPool = pool
        print(pool.submit(Model.score, 1.5).result().hex(), some.submit("score", "any").result().anything())
        print(pool.submit(Model.score, client.submit(float, 1)).result().hex())
        pool.submit(Model.score, "x")  # wrong
        pool.submit(Model.score)  # wrong
        pool.submit(Shop.price, 1)  # wrong
        pool.options(timeout=1).submit(Model.score, 1.5).result().upper()  # wrong
        next(pool.map(Model.score, [1.5])).upper()  # wrong
    client.actor_pool(Shop, [1], size=2).submit(Shop.price, 0).result().bit_length()
    client.actor_pool(Model, "large", size=2)  # wrong


def queues(client: Client) -> None:
    numbers: isthmus.Queue[int] = client.queue("numbers")
    numbers.put(1)
    numbers.put("x")  # wrong
