"""The rows of `kit.function_table`: functions as people write them, each with the arguments of one call.

To add a row, mark a function with `row`, or call it. A row must give the same outcome in each call.
"""

import collections
import dataclasses
import datetime as dt
import enum
import functools
import logging
import re
import typing

import pydantic

ROWS = {}


def row(name, *args):
    def add(function):
        assert name not in ROWS, name
        ROWS[name] = function, args
        return function

    return add


@dataclasses.dataclass
class Receipt:
    total: int


@dataclasses.dataclass(frozen=True)
class Item:
    name: str
    price: int = 1


@dataclasses.dataclass
class Cart:
    items: list[Item]
    notes: dict[str, str] = dataclasses.field(default_factory=dict)
    tags: set[str] = dataclasses.field(default_factory=lambda: {"new"})

    def total(self):
        return Receipt(sum(item.price for item in self.items))


@row("dataclass as result", [3, 4])
def charge(prices):
    return Receipt(sum(prices))


@row("dataclass as argument", Receipt(7))
def check_receipt(receipt):
    return isinstance(receipt, Receipt), receipt == Receipt(7), dataclasses.asdict(receipt)


@row("frozen dataclass as key", {Item("tea"): 2})
def restock(stock):
    return {dataclasses.replace(Item("tea"), price=2): stock[Item("tea")]}


@row("nested dataclasses with default_factory", Cart([Item("tea", 3)]))
def add_milk(cart):
    return Cart([*cart.items, Item("milk")]), cart.tags, cart.total()


row("class as function", "tea", 3)(Item)
row("bound method")(Cart([Item("tea", 3)]).total)


class Size(enum.Enum):
    SMALL = 1
    LARGE = 2


class Access(enum.IntFlag):
    READ = 1
    WRITE = 2


@row("enums", Size.SMALL, Access.READ)
def enlarge(size, access):
    return size is Size.SMALL, Size(size.value + 1), access | Access.WRITE


class Address(pydantic.BaseModel):
    city: str


class Customer(pydantic.BaseModel):
    name: str
    address: Address
    size: Size = Size.SMALL
    tags: list[str] = []

    @pydantic.field_validator("name")
    @classmethod
    def capitalized(cls, name):
        return name.title()


@row("pydantic model as result", {"name": "ada", "address": {"city": "Oslo"}})
def parse_customer(fields):
    return Customer.model_validate(fields)


@row("pydantic model as argument", Customer(name="ada", address=Address(city="Oslo")))
def describe_customer(customer):
    return (
        isinstance(customer, Customer),
        customer.address == Address(city="Oslo"),
        customer.model_dump_json(),
    )


class Point(typing.NamedTuple):
    x: int
    y: int = 0


Span = collections.namedtuple("Span", "start end")  # noqa: PYI024


@row("named tuples", Point(1))
def span_from(point):
    return isinstance(point, Point), Span(point, point._replace(y=2))


class SoldOutError(Exception):
    def __init__(self, item, missing):
        super().__init__(f"{missing} of {item.name} are missing")
        self.item = item
        self.missing = missing


@row("exception that is raised", Item("tea"))
def reserve(item):
    raise SoldOutError(item, 2)


@row("exception that is caught", Item("tea"))
def try_to_reserve(item):
    try:
        reserve(item)
    except SoldOutError as error:
        return error.missing


def doubled(function):
    def wrapper(*args):
        return 2 * function(*args)

    return wrapper


def retried(errors):
    def decorate(function):
        @functools.wraps(function)
        def wrapper(*args, **kwargs):
            try:
                return function(*args, **kwargs)
            except tuple(errors):
                return function(*args, **kwargs)

        return wrapper

    return decorate


def recorded(function):
    calls = []

    @functools.wraps(function)
    def wrapper(*args):
        calls.append(args)
        return function(*calls[-1])

    return wrapper


@row("decorator without wraps", 3)
@doubled
def successor(number):
    return number + 1


@row("decorator with a list of settings", 3)
@retried([OSError, SoldOutError])
def fetch(number):
    return Receipt(number)


@row("decorator that fills a list", 3)
@recorded
def square(number):
    return number * number


@row("lru_cache", 12)
@functools.lru_cache(maxsize=64)
def fibonacci(number):
    return number if number < 2 else fibonacci(number - 1) + fibonacci(number - 2)


@row("singledispatch", Item("tea"))
@functools.singledispatch
def label(value):
    return "something"


@label.register
def _(value: Item):
    return value.name


@row("mutable defaults", "tea")
def tagged(name, tags=[], *, extras={}):  # noqa: B006
    return [*tags, name], dict(extras)


def pricer(prices):
    def price(name):
        return Receipt(prices[name])

    return price


row("closure", "tea")(pricer({"tea": 3}))
row("lambda", 3)(lambda number: Receipt(-number))
row("partial", "tea")(functools.partial(tagged, tags=["hot"], extras={"size": Size.LARGE}))

logger = logging.getLogger(__name__)
WORD = re.compile(r"[a-z]+", re.IGNORECASE)
PRICES = {"tea": Item("tea", 3), "milk": Item("milk")}
OPENING = collections.defaultdict(list, {dt.date(2020, 1, 6): [9, 17]})
SQUARES = [number * number for number in range(5000)]


@row("logger", "tea")
def logged(name):
    logger.debug("selling %s", name)
    return logger.name


@row("compiled regex", "A narrow piece")
def words(text):
    return WORD.findall(text)


@row("global tables", "tea")
def look_up(name):
    return PRICES[name], OPENING[dt.date(2020, 1, 6)], SQUARES[-1]
