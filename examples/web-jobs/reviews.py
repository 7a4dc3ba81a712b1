"""What runs in the cluster: a job, a model and a nightly report. The workers import this module."""

from __future__ import annotations

import json
import time
from pathlib import Path

import isthmus

#: Change it and deploy, to see which code has run a job.
VERSION = 1


class Sentiment:
    """Stands for a model that takes long to load, and so lives in an actor."""

    def __init__(self) -> None:
        self.weights = {"great": 2, "good": 1, "slow": -1, "broken": -2}

    def score(self, text: str) -> int:
        """Above 0 for praise, and below for a complaint."""
        return sum(self.weights.get(word.strip(".,!"), 0) for word in text.lower().split())


def import_reviews(folder: Path, product: int, texts: list[str]) -> dict[str, int]:
    """Store the summary of a product's reviews."""
    words = 0
    for done, text in enumerate(texts, 1):
        time.sleep(0.02)  # in the place of a request to another service
        words += len(text.split())
        isthmus.report_progress(done, len(texts))
    summary = {"reviews": len(texts), "words": words, "version": VERSION}
    _write(folder / f"product-{product}.json", summary)
    return summary


def write_report(folder: Path) -> None:
    """Add up the summaries of all products."""
    counts = [json.loads(path.read_text())["reviews"] for path in folder.glob("product-*.json")]
    _write(folder / "report.json", {"products": len(counts), "reviews": sum(counts), "version": VERSION})


def _write(path: Path, content: dict[str, int]) -> None:
    # A job runs again if its worker dies, so its effect must bear repeating.
    draft = path.with_suffix(f".{time.time_ns()}")
    draft.write_text(json.dumps(content))
    draft.replace(path)
