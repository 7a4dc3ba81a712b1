"""`app.control`: revocations go to the scheduler, and the rest of remote control is refused."""

from __future__ import annotations

from signal import Signals
from typing import Any

from celery import platforms, states
from celery.app import control
from celery.backends.base import DisabledBackend
from celery.utils.functional import maybe_list

from . import _marks
from ._link import Link, link_of
from ._settings import NotSupported


def replace_control(link: Link) -> None:
    """Name the class, since an instance would read the app's settings."""
    link.app.control_cls = f"{__name__}:Control"
    vars(link.app).pop("control", None)


class Control(control.Control):  # type: ignore[misc]
    """Pickled apps name this class."""

    def broadcast(self, command: str, arguments: Any = None, destination: Any = None, **options: Any) -> Any:
        """Every command ends here, also those of `inspect`."""
        link = link_of(self.app)
        if link is None:
            raise NotSupported("this is a copy of an app: call isthmus.celery.install for it too")
        if command not in ("revoke", "revoke_by_stamped_headers"):
            raise NotSupported(
                f"the remote control command {command!r} needs Celery's workers: use `isthmus nodes`, "
                "`isthmus tasks`, `isthmus queues` or the dashboard"
            )
        if destination or options.get("pattern"):
            raise NotSupported(f"{command} applies to the whole cluster, so it takes no destination")
        answer = _revoke(link, {**(arguments or {}), **options})
        return [{"isthmus": {"ok": answer}}] if options.get("reply") else None


def _revoke(link: Link, arguments: dict[str, Any]) -> str:
    signal = platforms.signals.signum(arguments.get("signal") or "TERM") if arguments.get("terminate") else 0
    ids, stamps = list(maybe_list(arguments.get("task_id")) or []), arguments.get("headers") or {}
    marks = [*map(_marks.of_id, ids), *_marks.of_stamps(stamps)]
    link.ask(lambda client: _marks.revoke(client, marks, int(signal and Signals(signal))))
    backend = link.app.backend
    # The message may not be due for days, and `get` should not wait for that.
    for task_id in [] if isinstance(backend, DisabledBackend) else ids:
        if backend.get_state(task_id) in (states.PENDING, states.RETRY):
            backend.mark_as_revoked(task_id, reason="revoked")
    what = f"headers {stamps}" if stamps else f"tasks {ids}"
    return f"{what} flagged as revoked" + ("" if signal else ", but not terminated")
