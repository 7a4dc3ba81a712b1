"""The errors for the tasks of a lost session. They say whether each task may have run."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from ..errors import SessionLost
from ..future import Future

#: What is known about a task, and whether it may have run.
_NOT_SENT: Final = ("it was not sent, so it has not run", False)
_SENT: Final = ("it was sent, and may have reached the scheduler and run", True)
_ACCEPTED: Final = ("the scheduler had accepted it, and it may have run", True)
_STARTED: Final = ("a worker had started it, and it may have finished", True)


def losses(
    what: str, code: str, unfinished: int, sent: int, accepted: int, renews: bool = False
) -> tuple[SessionLost, Callable[[Future[Any]], SessionLost]]:
    """The error of the session, and a function that returns the error of each task.

    `what` describes the cause. `sent` and `accepted` are the numbers of the last task that was sent and
    accepted.
    """
    advice = "Make a new Client."
    if renews:
        advice = "The client goes on with a new session: submit again what is still needed."
    elif unfinished == 1:
        advice = "1 unfinished task is lost. Make a new Client and submit it again."
    elif unfinished:
        advice = f"{unfinished} unfinished tasks are lost. Make a new Client and submit them again."

    def of(future: Future[Any]) -> SessionLost:
        known, may_have_run = _NOT_SENT
        if future.running():
            known, may_have_run = _STARTED
        elif future.sequence <= accepted:
            known, may_have_run = _ACCEPTED
        elif future.sequence <= sent:
            known, may_have_run = _SENT
        return SessionLost(
            f"{what}. What is known about this task: {known}. {advice}", code, "", may_have_run
        )

    return SessionLost(f"{what}. {advice}", code), of
