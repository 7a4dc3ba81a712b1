"""The verbs of `kit.function_table`: each runs `function(*args)` in one way, and returns or raises the same.

To add a verb, mark a function with `verb`. This text is defined in the same place as the rows.
"""

import functools
import uuid

import isthmus
from isthmus import step

VERBS = {}
SECONDS = 60


def verb(function):
    VERBS[function.__name__.removeprefix("by_")] = function
    return function


def outcome_of(function, args):
    try:
        return function(*args), None
    except Exception as error:
        return None, error


@verb
def by_submit(client, function, args):
    """The first call contains the function, the second defines it, and the third names the definition."""
    futures = [client.submit(function, *args) for _ in range(3)]
    assert len({type(future.exception(SECONDS)) for future in futures}) == 1
    return futures[-1].result()


@verb
def by_map(client, function, args):
    if not args:
        return next(client.map(lambda _: function(), [0], timeout=SECONDS))
    return list(client.map(function, *([value] * 3 for value in args), timeout=SECONDS))[-1]


@verb
def by_dependency(client, function, args):
    future = client.submit(function, *map(client.put, args))
    return client.submit(lambda value: value, future).result(SECONDS)


def nest(function, args):
    return isthmus.current().submit(function, *args).result()


@verb
def by_nested_task(client, function, args):
    return client.submit(nest, function, args).result(SECONDS)


@verb
def by_job(client, function, args, **options):
    return client.enqueue(function, *args, **options).result(SECONDS)


def take_steps(function, args, options):
    """The second step is the one that a cache of definitions would serve."""
    step("first", function, *args, **options).exception()
    return step("second", function, *args, **options).result()


@verb
def by_step(client, function, args, **options):
    return client.enqueue(take_steps, function, args, options).result(SECONDS)


def resume(function, args, attempts):
    only = step("only", function, *args)
    only.exception()
    if attempts.add() == 1:
        raise isthmus.Snooze(0)
    return only.result()


@verb
def by_recorded_step(client, function, args):
    """The second attempt of the job has to find the step of the first."""
    return client.enqueue(resume, function, args, client.counter(uuid.uuid4().hex)).result(SECONDS)


def report(outcomes, function, args):
    """A message is a plain pickle, which would call the constructor of an exception with its `args`."""
    value, error = outcome_of(function, args)
    outcomes.put((value, error and (type(error), error.args, vars(error)))).result()


def reported(outcomes):
    message = outcomes.get(timeout=SECONDS)
    message.ack()
    value, raised = message.value
    if raised is None:
        return value
    kind, args, fields = raised
    error = kind.__new__(kind, *args)
    vars(error).update(fields)
    raise error


@verb
def by_schedule(client, function, args):
    outcomes = client.queue("outcomes of schedules")
    schedule = client.schedule("row", 3600, functools.partial(report, outcomes, function), args)
    schedule.run_now()
    return reported(outcomes)


@verb
def by_serve(client, function, args):
    outcomes = client.queue("outcomes of serve")
    calls = client.queue("calls")
    calls.serve(functools.partial(report, outcomes, function))
    calls.put(args)
    return reported(outcomes)


class Runner:
    def call(self, function, *args):
        return function(*args)

    def call_each(self, functions, argument_lists):
        return [function(*args) for function, args in zip(functions, argument_lists, strict=True)]


@functools.cache
def pool_of(client):
    return client.actor_pool(Runner, size=1, serving=isthmus.Serving(batching={"call_each": 4}))


@verb
def by_actor(client, function, args):
    return pool_of(client).actors[0].call(function, *args).result(SECONDS)


@verb
def by_pool(client, function, args):
    return pool_of(client).submit("call", function, *args).result(SECONDS)


@verb
def by_batch(client, function, args):
    return pool_of(client).submit("call_each", function, args).result(SECONDS)


def generate(function, args):
    yield function(*args)


@verb
def by_stream(client, function, args):
    (value,) = client.options(deadline=SECONDS).stream(generate, function, args)
    return value


@verb
def by_cached_call(client, function, args):
    """The first call stores the result, and the later ones read it."""
    cached = client.options(cache=True)
    for _ in range(2):
        cached.submit(function, *args).exception(SECONDS)
    return cached.submit(function, *args).result(SECONDS)


def verbs_on(backend):
    """The verbs that an engine can carry out."""

    def with_backend(run):
        return lambda client, *call: run(client.options(backend=backend, fallback=False), *call)

    return {
        f"submit on {backend}": with_backend(by_submit),
        f"map on {backend}": with_backend(by_map),
        f"job on {backend}": functools.partial(by_job, backend=backend, fallback=False),
        f"step on {backend}": functools.partial(by_step, backend=backend, fallback=False),
    }
