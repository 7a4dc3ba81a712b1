"""What gangs and batch inference share: both keep a number of actors, and replace those that are lost."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from isthmus import Actor, ActorEnded, ClusterError, TaskLost, TaskRefused, UnknownActor, wait

if TYPE_CHECKING:
    from isthmus import Client, Future, TaskView

#: The errors of a call whose process or worker has gone.
LOSSES: Final = (TaskLost, ActorEnded)
#: A refusal takes one round trip. A task that has not ended by then waits for its resources.
PROBE_SECONDS: Final = 2.0


def check_count(name: str, value: object, least: int, most: int | None = None) -> None:
    """Raise `TypeError` or `ValueError` unless the value is an integer in this range."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} is an integer, not {value!r}")
    if value < least or (most is not None and value > most):
        wanted = f"at least {least}" if most is None else f"from {least} to {most}"
        raise ValueError(f"{name} is {wanted}, not {value}")


def raise_if_refused(error: BaseException, view: Client | TaskView) -> None:
    """An actor that no worker can run has ended too, but making it again with this view would not help."""
    if not isinstance(error, ActorEnded):
        return
    cause = error.__cause__
    if type(cause) is TaskLost:
        # The calls of an actor that was refused at once do not learn why. A task with its options does.
        probe = view.submit(int)
        if wait([probe], PROBE_SECONDS).done:
            cause = probe.exception()
        probe.cancel()
    if isinstance(cause, TaskRefused):
        raise cause from None


def dismiss(
    client: Client, actors: Sequence[Actor], calls: Iterable[Future[Any]], *, have_finished: bool = False
) -> None:
    """Stop these calls and actors, and wait until the actors' resources are free.

    Actors that `have_finished` their work get the usual time for their threads and exit handlers.
    """
    end = Actor.close if have_finished else Actor.kill
    # A client that shuts down can no longer kill, but would wait for the calls.
    for call in calls:
        call.cancel(running=True)
    # The actors end with their client in any case.
    with suppress(ClusterError, RuntimeError):
        # Only the creator's handle waits, so they all end at the same time.
        for actor in actors:
            with suppress(UnknownActor):
                end(client.get_actor(actor.actor_id))
        for actor in actors:
            end(actor)
