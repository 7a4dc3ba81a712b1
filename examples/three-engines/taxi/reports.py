"""A Celery app that writes the report."""

from __future__ import annotations

import os

from celery import Celery

app = Celery("taxi", broker=os.environ["TAXI_REDIS"], backend=os.environ["TAXI_REDIS"])


@app.task(name="line")
def line(city: str, error: float) -> str:
    """The line of one city."""
    return f"{city}: the model misses a fare by {error:.1f} on average"


@app.task(name="report")
def report(lines: list[str]) -> str:
    """All lines, by city."""
    return "\n".join(sorted(lines))
