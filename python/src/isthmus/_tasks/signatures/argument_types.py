"""Type aliases for the signatures of `submit` and similar methods. They exist only for type checkers."""

from __future__ import annotations

from collections.abc import Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from typing import Protocol, TypeAlias

    from ...future import Future

    #: Containers of futures.
    Held: TypeAlias = (
        Sequence[Future[Any]]
        | Sequence[Sequence[Future[Any]]]
        | set[Future[Any]]
        | Mapping[Any, Future[Any]]
        | Mapping[Any, Sequence[Future[Any]]]
    )

    class _ArgumentMissing:
        """Appears in a type checker's message when an argument of the submitted call is missing."""

    #: The result type of `submit` when the call lacks an argument. The overloads that accept futures as
    #: keywords match a call without keywords as well, because no type can express "at least one keyword".
    #: Type checkers report a coroutine that is not awaited, or that is used like a future, so such a call
    #: becomes an error.
    ArgumentMissing: TypeAlias = Coroutine[_ArgumentMissing, _ArgumentMissing, _ArgumentMissing]

    class DaskCollection(Protocol):
        """An array, bag, dataframe or `delayed` object of Dask."""

        def __dask_graph__(self) -> Any: ...
