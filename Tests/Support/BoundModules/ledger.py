"""Records that Swift's types cannot hold in full. OriginTests.swift sends them to Swift and back."""

import dataclasses
import functools
import html
import threading
from collections import deque
from collections.abc import Callable, Iterator
from datetime import datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Generic, TypeVar

import pydantic
from typing_extensions import TypedDict

T = TypeVar("T")
AFTER_MIDNIGHT = datetime(2024, 3, 1, 0, 30, tzinfo=timezone(timedelta(hours=1)))


class Fee(pydantic.BaseModel):
    amount: int
    label: str = ""

    @pydantic.model_validator(mode="after")
    def _add_tax(self):
        self.amount += 19
        return self


@dataclasses.dataclass
class Taxed:
    amount: int
    label: str

    def __post_init__(self):
        if self.label == "forbidden":
            raise ValueError("this label is forbidden")
        self.amount += 19


class Title(pydantic.RootModel[Annotated[str, pydantic.AfterValidator(html.escape)]]):
    pass


class Invoice(pydantic.BaseModel, extra="allow"):
    cents: Annotated[int, pydantic.BeforeValidator(lambda euros: round(euros * 100))]
    scan: pydantic.Base64Bytes
    note: Annotated[str, pydantic.AfterValidator(html.escape), pydantic.Field(max_length=20)]
    title: Title
    sent: datetime
    paid: datetime
    reminder: time
    rate: Decimal
    ranks: dict[str, int]
    file: Path | str
    recent: deque[int]
    link: pydantic.HttpUrl
    token: pydantic.SecretStr
    fees: list[Fee]
    taxed: Taxed
    copies: int = 1
    _clerk: str = pydantic.PrivateAttr("")

    @pydantic.computed_field
    @functools.cached_property
    def euros(self) -> float:
        return self.cents / 100


class Page(pydantic.BaseModel, Generic[T], frozen=True):
    items: list[T]
    page_size: int = pydantic.Field(20, alias="pageSize")
    cursor: str = pydantic.Field("", validation_alias=pydantic.AliasPath("links", "next"))


@dataclasses.dataclass
class Query:
    text: str
    limit: int = 10
    offset: int | None = 5


class Row(TypedDict):
    name: str
    ranks: dict[str, int]


class Session(pydantic.BaseModel):
    user: str
    _lock: object = pydantic.PrivateAttr(default_factory=threading.Lock)


class Quota(pydantic.BaseModel):
    size: int
    check: Callable[[int], bool] | None = None
    owner: str | None = None
    days: int = 30


def given_fields(quota: Quota) -> list[str]:
    return sorted(quota.model_fields_set)


def invoice() -> Invoice:
    made = Invoice(
        cents=2.5,
        scan="WVdKalpBPT0=",
        note="a&b",
        title="c&d",
        sent=AFTER_MIDNIGHT,
        paid=AFTER_MIDNIGHT.replace(tzinfo=None),
        reminder=time(9, 30),
        rate=Decimal("12.50"),
        ranks={"z": 1, "a": 2},
        file=Path("/a"),
        recent=[],
        link="https://example.org/a",
        token="hidden",
        fees=[{"amount": 100}],
        taxed=Taxed(100, ""),
        desk=(1, 2),
    )
    made.recent = deque([1, 2], 2)
    made._clerk = "Ann"
    return made


def invoices() -> Iterator[Invoice]:
    yield invoice()


def differences(value: Invoice) -> list[str]:
    """How it differs from what `invoice` returns."""

    def parts(one):
        hidden = {"clerk": one._clerk, "secret": one.token.get_secret_value(), "euros": one.euros}
        return {name: repr(part) for name, part in (dict(one) | hidden).items()} | {
            "unset": sorted(Invoice.model_fields.keys() - one.model_fields_set)
        }

    old, new = parts(invoice()), parts(value)
    return [f"{name}: {new.get(name)}" for name in old | new if old.get(name) != new.get(name)]


def report(value: Invoice) -> None:
    import isthmus

    isthmus.current().queue("ledger differences").put(differences(value))


def send_invoice(name: str) -> None:
    import isthmus

    isthmus.current().queue(name).put(invoice())
    isthmus.current().cache(name).put("from Python", invoice())


def take_fields(name: str) -> list[str]:
    import isthmus

    message = isthmus.current().queue(name).get(timeout=30)
    message.ack()
    stored = isthmus.current().cache(name).get("from Swift")
    return [f"{type(one).__name__} {one['cents']}" for one in (message.value, stored)]


def page() -> Page[Fee]:
    return Page[Fee](items=[{"amount": 100}])


def show_page(page: Page[Fee]) -> str:
    return f"{[one.amount for one in page.items]} {page.page_size} {page.cursor}"


def row(is_exact: bool) -> Row:
    return {"ranks": {"z": 1, "a": 2}, "name": "tea", "shelf": 3 if is_exact else (3, 4)}


def show_row(row: Row) -> str:
    return repr(row)


@dataclasses.dataclass
class _LaterQuery(Query):
    language: str = "de"


def query() -> Query:
    return _LaterQuery("tea", language="fr")


def show_query(query: Query) -> str:
    return repr(query)


def session() -> Session:
    return Session(user="Ann")


def user_of(session: Session) -> str:
    return session.user
