"""Draws a round from a seed: the cluster, its callers, their calls, and the pauses. It does no IO.

A seed repeats all of this, but not the timing of the processes.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Generic, TypeVar

from . import limits

T = TypeVar("T")

#: The actors that all callers share, with their concurrency.
ACTORS = {"serial actor": 1, "second serial actor": 1, "threaded actor": 3, "async actor": 3}
#: Two methods of one pool, which belongs to the first caller.
ACTOR_POOL, BATCHES = POOLS = ("actor pool", "batches of the pool")
BATCH_SIZE = 4
#: A member that something else holds for so long loses the calls that it has not begun.
HOLD_SECONDS = 0.3
TASKS = ["task", "thread pool", "asyncio pool"]
ROLES = ["scheduler", "worker", "executor", "caller"]
#: The ways to wait for a future. Each reads the answer of a direct call in another place.
WAITS = ["result", "result", "wait", "await", "callback"]
#: They lie on both sides of the times for which clients gather their reports of direct calls.
PAUSE_SECONDS = [0.002, 0.008, 0.02, 0.02, 0.04, 0.15]
LONG_PAUSE_SECONDS = 1.3 * limits.SILENCE_SECONDS
#: Limits that no call reaches, however busy the machine is.
AMPLE_SECONDS = 600


@dataclass(frozen=True)
class Pause:
    """SIGSTOP, and SIGCONT after `seconds`."""

    role: str
    seconds: float
    #: Selects one of the processes that have the role, unless the pause is aimed at the call of an actor.
    choice: int = 0


@dataclass(frozen=True)
class Cancel:
    running: bool = False
    #: The seconds after `submit`. With None, it comes after the last `submit` of the episode.
    delay: float | None = None


@dataclass(frozen=True)
class Call:
    target: str
    options: dict[str, Any] = field(default_factory=dict)
    argument_bytes: int = 0
    result_bytes: int = 0
    buffers: int = 0
    seconds: float = 0
    raises: bool = False
    prints: bool = False
    #: The future of the call so many places earlier in the episode is an argument; 0 for none.
    follows: int = 0
    #: It begins just before `submit`.
    pause: Pause | None = None
    cancel: Cancel | None = None
    #: How the caller waits for it at once. With None, the next call overlaps it.
    wait: str | None = None
    #: It is made up to so many times, until it has been answered directly.
    tries: int = 1
    #: What happens to the pool just before `submit`: "hold" a member, "grow", "shrink" or "replace".
    change: str | None = None


#: Calls of one thread, which have all ended before its next episode begins.
Episode = list[Call]


@dataclass(frozen=True)
class Caller:
    """A process with one client. `link` is "local", "durable" or "tcp"; only the first makes direct calls."""

    name: str
    link: str
    threads: list[list[Episode]]


@dataclass(frozen=True)
class Plan:
    seed: int
    #: With 0, the worker is in the scheduler's process, as for a `Client` without an address.
    workers: int
    has_state: bool
    #: Then objects are spilled, tasks wait for room, and second copies take the place of lineage.
    has_small_stores: bool
    callers: list[Caller]

    def __str__(self) -> str:
        words = [["one process", "one worker", "two workers"][self.workers]]
        words += ["a journal"] * self.has_state + ["small stores"] * self.has_small_stores
        callers = ", ".join(f"{caller.link} x{len(caller.threads)}" for caller in self.callers)
        return f"seed {self.seed}: {', '.join(words)}; callers: {callers}"


class Deck(Generic[T]):
    """Deals each card once before any comes again, so that none is left out by chance."""

    def __init__(self, chance: random.Random, cards: Sequence[T]) -> None:
        self._chance, self._cards = chance, cards
        self._left: list[T] = []

    def deal(self) -> T:
        if not self._left:
            self._left = self._chance.sample(self._cards, len(self._cards))
        return self._left.pop()


class Drawing:
    """Draws the episodes of one round."""

    def __init__(self, chance: random.Random, has_small_stores: bool) -> None:
        self.chance = chance
        sizes = [(limit, side) for limit in limits.SIZES.values() for side in (-1, 1)]
        self.arguments, self.results = Deck(chance, sizes), Deck(chance, sizes)
        self.times = Deck(chance, [(limit, side) for limit in limits.TIMES.values() for side in (-1, 1)])
        self.actors = Deck(chance, list(ACTORS))
        self.causes = Deck(chance, ["object", "object", "object", "size", "time", "exception"])
        self.large_share = 0 if has_small_stores else 0.01

    def happens(self, probability: float) -> bool:
        return self.chance.random() < probability

    def size(self, deck: Deck[tuple[int, int]]) -> int:
        limit, side = deck.deal()
        if self.happens(self.large_share):
            limit = self.chance.choice(list(limits.LARGE_SIZES.values()))
        # Pickles and records add up to a few hundred bytes, so the exact edge lies in the first range.
        return limit + side * self.chance.randint(1, self.chance.choice([400, limit // 2]))

    def seconds(self) -> float:
        limit, side = self.times.deal()
        return round(limit * (1 + side * self.chance.uniform(0.05, 0.5)), 6)

    def options(self, target: str) -> dict[str, Any]:
        if target in POOLS:
            return {}
        options: dict[str, Any] = {"idempotent": self.happens(0.4)}
        if self.happens(0.2):
            edge = limits.DIRECT_TIME_LIMIT_SECONDS
            seconds = self.chance.choice([0.9 * edge, edge, 2 * edge, AMPLE_SECONDS])
            options[self.chance.choice(["timeout", "deadline"])] = seconds
        if options["idempotent"] and self.happens(0.2):
            options["retries"] = 1
        if target in TASKS and self.happens(0.15):
            options["replicas"] = 2
        return options

    def pause(self) -> Pause:
        role = self.chance.choice(["scheduler", "scheduler", "worker", "executor"])
        return Pause(role, self.chance.choice(PAUSE_SECONDS), self.chance.randrange(1 << 16))

    def cancel(self) -> Cancel:
        return Cancel(self.happens(0.35), self.chance.choice([0, 0, 0.0003, 0.002, 0.006, 0.03, None]))

    def varied(self, call: Call, share: float) -> Call:
        """Changes each trait of a small and short call with this probability, or a part of it."""
        return replace(
            call,
            argument_bytes=self.size(self.arguments) if self.happens(share * 0.6) else call.argument_bytes,
            result_bytes=self.size(self.results) if self.happens(share) else call.result_bytes,
            # More than four small buffers are joined.
            buffers=self.chance.choice([1, 4, 5]) if self.happens(share / 3) else 0,
            seconds=self.seconds() if self.happens(share) else call.seconds,
            raises=self.happens(share / 4),
            prints=self.happens(share / 5),
            pause=self.pause() if self.happens(share / 2) else None,
            cancel=self.cancel() if self.happens(share * 0.6) else None,
        )

    def warm_up(self, options: dict[str, Any] | None = None) -> Call:
        """After it, the next call of the same actor with the same options is direct."""
        actor = self.actors.deal()
        return Call(actor, options or self.options(actor), wait="result", tries=12)

    def lone(self) -> Episode:
        first = self.warm_up()
        plain = replace(first, wait=self.chance.choice(WAITS), tries=1)
        # A loop of calls is reported to the scheduler less often.
        loop = [plain] * self.chance.choice([0, 0, 0, 30])
        return [first, *loop, *(self.varied(plain, 0.5) for _ in range(self.chance.randint(1, 3)))]

    def hand_over(self) -> Episode:
        """A direct call goes to the worker, whose reports race with that of the client."""
        first = self.warm_up({"idempotent": self.happens(0.25)})
        call = replace(first, wait=self.chance.choice(WAITS), tries=1)
        call = {
            "object": replace(call, result_bytes=limits.OBJECT_BYTES * 3 // 2),
            "size": replace(call, result_bytes=limits.SIZES["frameBytesMax"]),
            "time": replace(call, seconds=1.5 * limits.TIMES["startedReportAfter"]),
            "exception": replace(call, raises=True),
        }[self.causes.deal()]
        pause = Pause("scheduler", self.chance.choice([0.02, 0.06])) if self.happens(0.6) else self.pause()
        return [first, replace(call, pause=pause, cancel=self.cancel() if self.happens(0.4) else None)]

    def overtaking(self) -> Episode:
        """Calls that must stay behind a direct one, and tasks that take their values."""
        first = self.warm_up()
        calls = [
            self.varied(Call(first.target, first.options), 0.4) for _ in range(self.chance.randint(2, 5))
        ]
        return [first, *calls, Call("task", self.options("task"), follows=self.chance.randint(1, len(calls)))]

    def mixed(self, targets: list[str]) -> Episode:
        episode = []
        for place in range(self.chance.randint(4, 10)):
            target = self.chance.choice(targets)
            follows = self.chance.randint(1, place) if place and self.happens(0.3) else 0
            wait = self.chance.choice(WAITS) if self.happens(0.2) else None
            episode.append(self.varied(Call(target, self.options(target), follows=follows, wait=wait), 0.4))
        return episode

    def queue(self, change: str | None) -> Episode:
        """Calls wait in the pool, are joined and split, leave, and meet a change of its members."""
        calls = [Call(self.chance.choice([*POOLS, BATCHES]), seconds=0.001) for _ in range(30)]
        calls = [replace(self.varied(call, 0.15), raises=self.happens(0.1)) for call in calls]
        place = 0 if change == "hold" else self.chance.randrange(len(calls))
        calls[place] = replace(calls[place], change=change)
        return calls

    def pool_backlog(self) -> Episode:
        """So many short calls are sent ahead, some of them to a member that is held."""
        calls = [self.varied(Call(ACTOR_POOL), 0.005) for _ in range(3 * limits.POOL_BACKLOG_CALLS)]
        return self.with_series([*calls[:-20], replace(calls[-20], change="hold"), *calls[-19:]])

    def chain(self) -> Episode:
        first = Call("chain", {"idempotent": self.happens(0.75)}, seconds=self.chance.choice([0, 0.001]))
        steps = [self.varied(replace(first, follows=1), 0.04) for _ in range(self.chance.randint(5, 30))]
        # These reach a step while the chain runs, and then its followers, which may be at the executor too.
        place = self.chance.randrange(len(steps))
        steps[place] = replace(steps[place], cancel=Cancel(self.happens(0.5)))
        steps[place + 1 : place + 3] = [replace(one, cancel=Cancel()) for one in steps[place + 1 : place + 3]]
        if self.happens(0.5):
            steps[-1] = replace(steps[-1], pause=self.pause())
        return [replace(first, wait="result"), first, *steps]

    def backlog(self) -> Episode:
        """Tasks wait long enough to be bundled. A series of `cancel` makes the client suspend them."""
        call = Call("backlog", {"idempotent": self.happens(0.8)}, seconds=self.chance.uniform(0.002, 0.006))
        return self.with_series([self.varied(call, 0.01) for _ in range(self.chance.randint(80, 140))])

    def actor_backlog(self) -> Episode:
        call = Call(self.actors.deal(), {"idempotent": False})
        return self.with_series([self.varied(call, 0.005) for _ in range(limits.CALLS_AHEAD + 50)])

    def with_series(self, calls: Episode) -> Episode:
        for place in self.chance.sample(range(len(calls)), 20):
            calls[place] = replace(calls[place], cancel=Cancel())
        return [*calls[:-1], replace(calls[-1], pause=Pause("scheduler", 0.04))]

    def silence(self) -> Episode:
        """The executor is paused for about as long as a client waits for the answer to a direct call."""
        first = self.warm_up({"idempotent": False})
        seconds = LONG_PAUSE_SECONDS if self.happens(0.75) else 0.8 * limits.SILENCE_SECONDS
        call = self.varied(Call(first.target, first.options), 0.3)
        return [first, replace(call, argument_bytes=0, pause=Pause("executor", seconds))]

    def thread(self, link: str, has_pool: bool, extra: list[Episode]) -> list[Episode]:
        targets = [*ACTORS, *TASKS, *TASKS, *POOLS * 2 * has_pool]
        episodes = [*extra, self.backlog(), self.chain(), self.chain()]
        if has_pool:
            changes = (None, "hold", "hold", "grow", "shrink", "replace")
            episodes += [*map(self.queue, changes), self.pool_backlog()]
        episodes += [self.mixed(targets) for _ in range(3)]
        episodes += [draw() for draw in (self.lone, self.overtaking) for _ in range(4)]
        episodes += [self.hand_over() for _ in range(6 if link == "local" else 2)]
        if link != "local":
            episodes = [[replace(call, tries=1) for call in episode] for episode in episodes]
        return self.chance.sample(episodes, len(episodes))


def draw(seed: int) -> Plan:
    """Any three seeds in a row have each number of workers, and each kind of link."""
    chance = random.Random(seed)
    has_state, has_small_stores = seed % 2 == 1, chance.random() < 0.25
    drawing = Drawing(chance, has_small_stores)
    lone = [drawing.thread("local", True, [drawing.silence()])]
    shared = [drawing.thread("local", False, [drawing.silence()])]
    shared += [drawing.thread("local", False, []) for _ in range(chance.randint(1, 2))]
    link = "durable" if has_state else "tcp"
    callers = [
        Caller("caller-0", "local", lone),
        Caller("caller-1", "local", shared),
        Caller("caller-2", link, [drawing.thread(link, False, [drawing.actor_backlog()])]),
    ]
    return Plan(seed, seed % 3, has_state, has_small_stores, callers)


def pauses(seed: int) -> Iterator[tuple[float, Pause]]:
    """Endless pauses that are aimed at no call, each with the seconds before it."""
    chance = random.Random(f"pauses {seed}")
    roles = Deck(chance, ROLES)
    while True:
        seconds = LONG_PAUSE_SECONDS if chance.random() < 0.01 else chance.choice(PAUSE_SECONDS)
        yield chance.uniform(0, 0.2), Pause(roles.deal(), seconds, chance.randrange(1 << 16))
