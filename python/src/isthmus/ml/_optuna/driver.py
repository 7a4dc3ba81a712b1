"""`optimize`: Optuna's own loop, with an objective that hands each trial to a task."""

from __future__ import annotations

import contextvars
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any

import isthmus
from isthmus_bridge.base import advice, oldest

from .._views import estimated_slots

if TYPE_CHECKING:
    from optuna import Study, Trial
    from optuna.trial import FrozenTrial


def optimize(
    study: Study,
    objective: Callable[[Trial], float | Sequence[float]],
    n_trials: int | None = None,
    timeout: float | timedelta | None = None,
    n_jobs: int = -1,
    catch: Iterable[type[Exception]] | type[Exception] = (),
    callbacks: Iterable[Callable[[Study, FrozenTrial], None]] | None = None,
    *,
    client: isthmus.Client | isthmus.TaskView | None = None,
    gc_after_trial: bool = False,
    show_progress_bar: bool = False,
) -> None:
    """Like Optuna's `study.optimize`, but each trial is a task. The study needs no database.

    The sampler, the pruner and the callbacks run in this process. A trial whose executor or worker is lost
    runs again with the same parameters. If its task is lost permanently, the trial fails and the study
    continues. No trial is left running when this function returns or raises.

    With `n_jobs=1`, a seeded sampler produces the same trials as it does locally. With more, Optuna reseeds
    it. `trial.study` offers the study's public methods, such as `stop`. You can pass a trial to a nested
    task, a thread or a child process, for example in a callback of an estimator with `n_jobs=2`.

    The arguments and return values of a trial's methods are copied, and limited to 8 MiB. `trial.storage` and
    private attributes are unavailable.

    Args:
        n_jobs: how many trials run at once. -1 stands for the slots of the cluster. If they are not known,
            the estimate is the number of workers times the cores of this machine.
        client: a client, or a view with options for each trial. Default: the current client.
    """
    oldest.require("optuna")
    try:
        import optuna
    except ImportError as error:
        raise ImportError(
            "isthmus.ml.optimize needs Optuna: " + advice.installing("optuna", "optuna")
        ) from error
    from .switchboard import Switchboard
    from .threads import InContext, note_errors

    if not isinstance(study, optuna.Study):
        raise TypeError(f"study must be an optuna.Study, not {type(study).__name__}")
    if not callable(objective):
        raise TypeError(f"objective must be a function of a trial, not {type(objective).__name__}")
    if type(n_jobs) is not int or (n_jobs < 1 and n_jobs != -1):
        raise ValueError(f"n_jobs must be a positive integer, or -1 for all slots, not {n_jobs!r}")
    timeout = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
    view = isthmus.choose_client(client)
    jobs = estimated_slots(view) if n_jobs == -1 else n_jobs
    caught = (*(catch if isinstance(catch, Iterable) else [catch]), isthmus.TaskLost)
    with Switchboard(view, objective) as board:
        loop = partial(
            study.optimize, n_trials=n_trials, timeout=timeout, n_jobs=jobs, catch=caught,
            show_progress_bar=show_progress_bar, gc_after_trial=gc_after_trial,
        )  # fmt: skip
        if jobs == 1:
            loop(board.run, callbacks=list(callbacks or ()))
            return
        note_errors()
        run = InContext(board.run)
        _run_aside(partial(loop, run, callbacks=list(map(InContext, callbacks or ()))), board.interrupt)
        if run.errors:
            raise run.errors[0]


def _run_aside(loop: Callable[[], Any], interrupt: Callable[[], None]) -> None:
    """After Ctrl-C, Optuna waits for its threads. So this thread stays free to stop their trials."""
    with ThreadPoolExecutor(1, "isthmus-optuna") as aside:
        try:
            running = aside.submit(contextvars.copy_context().run, loop)
            # Unlike `result`, this can be interrupted after Polars was imported.
            isthmus.wait([running])
            running.result()
        except BaseException:
            interrupt()
            raise
