"""Progress bars for terminals and notebooks, drawn by tqdm."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING, Any, TypeVar

from isthmus_bridge.base import advice, oldest

from .completion import as_completed
from .endings import Endings, HasEnding
from .ties.collections import futures_of

if TYPE_CHECKING:
    from ..future import Future
    from .signatures.argument_types import DaskCollection

F = TypeVar("F", bound="Future[Any] | HasEnding")
T = TypeVar("T")


def _bar() -> Any:
    oldest.require("tqdm")
    try:
        from tqdm.auto import tqdm
    except ImportError:
        raise ImportError(
            "progress bars are drawn by tqdm, which is not installed: "
            + advice.installing("tqdm", "progress"),
            name="tqdm",
        ) from None
    return tqdm


def progress(futures: Iterable[F | DaskCollection] | DaskCollection, *, title: str = "tasks") -> list[F]:
    """Show a progress bar until all futures and jobs are done. Returns them in the given order.

    A persisted Dask collection stands for its parts.
    Failed futures are counted beside the bar; their exceptions are raised when their results are requested.
    Raises `ImportError` if tqdm is missing: `pip install 'isthmus[progress]'`.
    """
    known: list[F] = list(futures_of(futures))
    failed = 0
    with _bar()(total=len(set(known)), desc=title) as bar, closing(Endings(known)) as endings:
        for future in as_completed(endings.futures):
            # The wait for a job may have failed, as for an unknown id.
            endings.given(future)
            if future.cancelled() or future.has_failed():
                failed += 1
                bar.set_postfix(failed=failed)
            bar.update()
    return known


def shown(
    results: Iterator[T], iterables: tuple[Iterable[Any], ...], title: bool | str, function: object
) -> Iterator[T]:
    """The results of a `map`, with a progress bar that advances as they are taken."""
    known = [length for length in map(_length, iterables) if length >= 0]
    words = title if isinstance(title, str) else str(getattr(function, "__name__", function))
    return _counted(results, _bar(), min(known) if known else None, words)


def _length(iterable: Iterable[Any]) -> int:
    return operator.length_hint(iterable, -1)


def _counted(results: Iterator[T], bar: Any, total: int | None, title: str) -> Iterator[T]:
    with bar(total=total, desc=title) as drawn:
        for result in results:
            yield result
            drawn.update()
