"""Arguments are built from type hints."""

from __future__ import annotations

import collections
import enum
import functools
import gc
import re
import types
import weakref
from collections import abc
from dataclasses import KW_ONLY, InitVar, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Generic, Literal, NamedTuple, NewType, TypeVar

import attrs
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pydantic
import pytest
from numpy.typing import NDArray
from typing_extensions import NotRequired, TypeAliasType, TypedDict, Unpack

import isthmus
from isthmus_bridge.values import neutral
from isthmus_bridge.values.hints import bind, build

if TYPE_CHECKING:
    from pathlib import PurePosixPath

    import not_installed

T = TypeVar("T")


class Color(enum.Enum):
    RED = "red"
    ONE = 1


@dataclass(frozen=True, slots=True)
class Point:
    x: float
    next: Point | None


@dataclass
class Twin:
    x: float


@dataclass
class Box(Generic[T]):
    item: T


@dataclass
class ColorBox(Box[Color]):
    scale: InitVar[float] = 1
    total: float = field(init=False)
    made: ClassVar[int] = 0
    _: KW_ONLY
    tag: Literal["box"] | None = "box"

    def __post_init__(self, scale: float) -> None:
        self.total = 1 / scale


@attrs.define
class Secret:
    _color: Color
    count: int = attrs.field(default=0, converter=int)


class Model(pydantic.BaseModel, strict=True):
    color: Color = pydantic.Field(alias="Color")
    inner: Model | None


@pydantic.dataclasses.dataclass
class Checked:
    color: Color = pydantic.Field(alias="Color")


class Options(TypedDict):
    color: Color
    size: NotRequired[int | None]


class Pair(NamedTuple):
    color: Color
    size: float = 1.0


Tree = TypeAliasType("Tree", "T | list[Tree[T]]", type_params=(T,))
RED, ORIGIN = Color.RED, Point(0, None)


@pytest.mark.parametrize(
    ("hint", "value", "built"),
    [
        (Point, {"x": 1, "next": {"x": 0}}, Point(1, ORIGIN)),
        (Box[list[Color]], {"item": ["red"]}, Box([RED])),
        (ColorBox, {"item": "red", "scale": 2}, ColorBox(RED, 2)),
        (ColorBox, {"item": "red", "total": 0.5, "tag": None}, ColorBox(RED, 2, tag=None)),
        (Secret, {"_color": "red", "count": "3"}, Secret(RED, 3)),
        (
            Model,
            {"color": "red", "inner": {"Color": "red"}},
            Model(Color=RED, inner=Model(Color=RED, inner=None)),
        ),
        (Checked, {"color": "red"}, Checked(Color=RED)),
        (Options, {"color": "red"}, {"color": RED}),
        (Pair, {"color": "red"}, Pair(RED)),
        (Pair, ["red", 2], Pair(RED, 2)),
        (Literal[Color.RED], "red", RED),
        (Point | Twin, {"x": 0, "next": None}, ORIGIN),
        (list[float] | tuple[float, ...], [1], [1]),
        (tuple[Color, Path], [1, "a"], (Color.ONE, Path("a"))),
        (frozenset[tuple[int, ...]], [[1]], frozenset({(1,)})),
        (abc.Mapping[Color, abc.Set[int]], {"red": [1]}, {RED: {1}}),
        (collections.Counter[str], {"a": 1}, collections.Counter("a")),
        (Box[np.int8], {"item": 1}, Box(np.int8(1))),
        (list[int], b"\1", [1]),
        (Annotated[NewType("Shade", Color), []], "red", RED),
        (Tree[Color], ["red", ["red"]], [RED, [RED]]),
        (NDArray[np.float32], [[1, 0.1]], np.array([[1, 0.1]], np.float32)),
        (np.ndarray | float, [float("nan")], np.array([np.nan])),
        (pd.DataFrame, [{"a": 2**53 + 1}, {}], pd.DataFrame({"a": pd.array([2**53 + 1, None])})),
        (pl.DataFrame, pd.DataFrame({"a": [1]}), pl.DataFrame({"a": [1]})),
        (pl.DataFrame, pd.DataFrame({"a": [1, np.nan]}, [7, 3]), pl.DataFrame({"a": [1.0, None]})),
        (pl.DataFrame, pd.DataFrame({"a": [1]}, ["x"]), pl.DataFrame({"index": ["x"], "a": [1]})),
        (TypedDict("Sparse", {"a": int, "b": int | None}, total=False), {"a": None, "b": None}, {"b": None}),
    ],
)
def test_a_value_is_built_once(hint: Any, value: Any, built: Any) -> None:
    assert repr(build(hint, value, "it")) == repr(built)
    assert build(hint, built, "it") is built


@pytest.mark.parametrize("kind", [pl.DataFrame, pa.Table])
def test_a_frame_from_swift_keeps_nan_and_nil_apart(kind):
    columns = {"nan": [np.nan, 1.0], "nil": [None, 1.0], "both": [np.nan, None], "text": [None, "a"]}
    sent = neutral.pack({"isthmus.frame": {**columns, "array": np.array([np.nan, 1.0])}})
    built = pl.DataFrame(build(kind, neutral.unpack(sent), "it"))
    assert repr(built.to_dict(as_series=False)) == repr({**columns, "array": [np.nan, 1.0]})


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (int, "3"),
        (float, 2**53 + 1),
        (float, True),
        (float | int, 1),
        (Path | str, "a"),
        (Literal["a"], "b"),
        (list[str], "a"),
        (int | str, [1]),
        (Point | dict, {"x": 0}),
        (Point, types.SimpleNamespace(x=0)),
        (abc.Iterable[Color], iter(["red"])),
        (abc.Callable[[int], int], len),
        ("not Python at all", {}),
    ],
)
def test_what_needs_no_building_is_left_alone(hint: Any, value: Any) -> None:
    assert build(hint, value, "it") is value


@pytest.mark.parametrize(
    ("hint", "value", "message"),
    [
        (list[Point], [{"x": 0, "next": {"x": "a"}}], "it[0].next.x: expected float, found str 'a'"),
        (Point, {"x": 0, "y": 0}, "it: Point has no field 'y'; it has 'x', 'next'"),
        (Point, {}, "it: Point needs the field 'x'"),
        (Point, None, "it: expected the fields of Point, found None"),
        (list[Point], {"x": 0}, "it: expected list[Point], found dict"),
        (Model, {"color": "red", "inner": {"colour": 1}}, "it.inner: Model has no field 'colour'"),
        (Model, {"color": "blue"}, "it: Model raised ValidationError"),
        (ColorBox, {"item": "red", "scale": 0}, "it: ColorBox raised ZeroDivisionError"),
        (dict[str, Color], {"a": True}, "it['a']: expected a value of Color ('red', 1), found bool"),
        (dict[Path, int], {"a": 1, "./a": 2}, "it: two keys are the same Path"),
        (Point | Twin, {"x": 0}, "it: it fits Point and Twin"),
        (Point | Color, 7, "it: it fits no member of Point | Color"),
        (tuple[int, int], [1], "it: expected the 2 elements"),
        (NDArray[np.int64], [[1, 1.5]], "it[0][1]: expected an element of an array of int64"),
        (np.ndarray, [0.5, 2**53 + 1], "it[1]: expected an element of an array of float64"),
    ],
)
def test_a_misfit_names_its_place(hint: Any, value: Any, message: str) -> None:
    with pytest.raises(TypeError, match=re.escape(message)):
        build(hint, value, "it")


def paint(color: Color) -> None: ...


def paint_second(_: int, color: Color) -> None: ...


class Painter:
    def __init__(self, color: Color = RED) -> None: ...

    def __call__(self, color: Color) -> None: ...

    @classmethod
    def make(cls, color: Color) -> None: ...

    @isthmus.task
    def task(self, color: Color) -> None: ...


@pytest.mark.parametrize(
    "function",
    [
        paint,
        isthmus.task(paint),
        functools.cache(paint),
        functools.partial(paint_second, 1),
        Painter,
        Painter(),
        Painter.make,
        Painter().task,
        Pair,
        Secret,
    ],
)
def test_each_kind_of_callable(function: Any) -> None:
    assert bind(function, ["red"], {}) == ([RED], {})
    assert bind(function, [], {"color": "red"}) == ([], {"color": RED})
    with pytest.raises(TypeError, match="argument color: "):
        bind(function, ["blue"], {})


def test_the_constructor_of_a_model() -> None:
    assert bind(Model, [], {"Color": "red"})[1] == {"Color": RED}


def test_variadic_parameters() -> None:
    def each(a: Color, /, *paths: Path, **sizes: float) -> None: ...

    def unpacked(**options: Unpack[Options]) -> None: ...

    assert repr(bind(each, ["red", "p"], {"a": 1})) == repr(([RED, Path("p")], {"a": 1}))
    assert bind(unpacked, [], {"color": "red"}) == ([], {"color": RED})


def test_names_for_type_checkers_are_found_and_a_bad_one_spoils_nothing() -> None:
    def function(a: tuple[not_installed.Thing[int] | None, Color], b: PurePosixPath) -> 1 / 0: ...

    (first, second), _ = bind(function, [[{}, "red"], "a/b"], {})
    assert (first, second.name) == (({}, RED), "b")


def test_a_function_is_not_kept_alive() -> None:
    def function(color: Color) -> None: ...

    bind(function, ["red"], {})
    watched = weakref.ref(function)
    del function
    gc.collect()
    assert watched() is None


def test_real_libraries_work_as_before() -> None:
    frame = pd.DataFrame({"a": [2, 1], "b": [1, 1]})
    for function, args, kwargs in [
        (pd.DataFrame, [[[1, 2]]], {"columns": ["a", "b"], "index": ["x"]}),
        (frame.sort_values, [["a", "b"]], {"ascending": [True, False]}),
        (frame.drop, [], {"columns": ["a"]}),
        (frame.rename, [], {"columns": {"a": "c"}}),
        (frame.quantile, [[0.5]], {}),
        (frame.dot, [[1, 2]], {}),
        (frame.agg, [["sum"]], {}),
        (frame.isin, [[]], {}),
        (pd.concat, [[frame, frame]], {"axis": 1}),
        (pd.to_datetime, [["2024-01-01"]], {}),
        (pl.DataFrame, [{"a": [1]}], {}),
        (pl.DataFrame({"a": [1]}).select, [["a"]], {}),
        (np.sum, [[1]], {}),
        (collections.Counter, ["aa"], {}),
        (Color, ["red"], {}),
        (Path, ["a"], {}),
    ]:
        built, named = bind(function, args, kwargs)
        assert repr(function(*built, **named)) == repr(function(*args, **kwargs))
