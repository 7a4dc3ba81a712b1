# ruff: noqa: A002, N802, N803, N815, PLC2401
"""Names and texts that mean something in Swift: */ /* \\(x) \r let x = \0 \u202e \u2028 <#a#>."""

import enum
from dataclasses import InitVar, dataclass, field
from typing import Any, Literal, TypedDict

print("struct Printed {")

Headers = TypedDict(
    "Headers", {"content-type": str, "": int, "1st": int, 'a"\\': int, "self": int, "in": int}
)


class Type(enum.Enum):
    none = "\r\n"
    some = "\\(x)"
    init = "\0"
    default = '"'
    raw_value = "\u202e"
    Type = "Type"
    SELF = "self"
    ALIAS = "self"  # noqa: PIE796


class Error(enum.Enum):
    THIRD = 1 / 3
    ONE = 1


@dataclass
class Self:
    pass


@dataclass
class String:
    self: int
    user_id: int
    userId: int
    hash_value: int = -(2**63)
    description: str = "*/\r\\(x)\0\u202e"
    fields: Type | None = Type.none
    decoder: Literal[-1, 1] = -1
    encode: float = 1e-320
    hash: Any = None
    repeat: "String | None" = None
    seed: InitVar[int] = 0
    let: int = field(init=False, default=7)
    größe: tuple[int] = (1,)


@dataclass
class Task:
    run: complex


def init(self: String, client: Headers, options: Error, inout: Self, _: int = 2**70) -> String:
    assert (client["in"], options, inout, _) == (5, Error.THIRD, Self(), 2**70)
    return self


def func(var: int, default: int, each: int, unsafe: int, copy: int, nil: int, type: int, async_: int) -> int:
    """\r}"""
    return var + default + each + unsafe + copy + nil + type + async_


def get_url(half: str = "\ud800") -> Literal["snake"]:
    return "snake"


def getUrl(try_: tuple[int, int], await_: int | None = len("\r*/")) -> str | float | list[bool]:
    return "camel"


def 合計(数: "Missing", *, module: Type = Type.default) -> str:  # noqa: F821
    return f"{数}{module.value}"


class Client:
    def __init__(self, client: int, options: int = 1) -> None:
        self._sum = client + options

    def actor(self, options: int, task_options: int) -> int:
        return self._sum + options + task_options

    @staticmethod
    def deinit(self: int) -> int:  # noqa: PLW0211
        return self

    @classmethod
    def subscript(cls, in_: Type) -> str:
        return in_.name


class Awkward:
    def object(self, *any, **some):
        return any, some
