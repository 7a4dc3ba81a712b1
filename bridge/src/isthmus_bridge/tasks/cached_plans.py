"""What a client sends along with a cached function. Stored pickles also find it in `cached_calls`."""

from __future__ import annotations

from typing import Any, NamedTuple

__all__ = ["Plan"]


class Plan(NamedTuple):
    """What the client has found out about a function, and where its results go."""

    digest: bytes
    """Of its code and all that it captures."""
    outlines: tuple[tuple[str, str, bytes], ...]
    classes: tuple[type, ...]
    """Those that it reaches and that are sent by value."""
    store: Any
    """A directory, the pickled handle of a cache, or an `AtUrl`."""
    is_whole_task: bool
    """False in a chunk of `map`, whose calls share an outcome."""
    needs_coroutine: bool
    # Journals have plans that end here, so the rest needs defaults.
    group: str = "unnamed"
    """Results are cleared by this."""
    ttl: float | None = None
    refreshes: bool = False
    uses: tuple[tuple[str, tuple[str, ...]], ...] | None = None
    """Where it leads into modules; see `tasks.cached.roots` for this and the rest."""
    remarks: bytes = b""
    searching: tuple[Any, ...] = ()
    texts: tuple[str, ...] = ()
    trusted: tuple[str, ...] | None = None
    """For a step of a pipeline: the kinds and names of unseen inputs that do not prevent a hit."""
