"""Finds the functions of the standard library that answer a question, by embedding their docstrings."""

from __future__ import annotations

import argparse
import inspect
import time
from importlib import import_module
from typing import Any

import numpy as np

import isthmus

MODULES = ["base64", "calendar", "difflib", "heapq", "math", "os", "random", "shutil", "statistics", "time"]
QUESTIONS = ["delete a folder with everything in it", "pick one item by chance", "pause for a moment"]


class Embedder:
    """Each actor builds one. Only the actors import PyTorch."""

    def __init__(self, name: str) -> None:
        from sentence_transformers import SentenceTransformer

        self.model = SentenceTransformer(name)

    def __call__(self, texts: list[str]) -> Any:
        return self.model.encode(texts, batch_size=len(texts), normalize_embeddings=True)


def summaries() -> dict[str, str]:
    """The first paragraph of the docstring of each public function."""
    return {
        f"{module}.{name}": " ".join(function.__doc__.split("\n\n")[0].split())
        for module in MODULES
        for name, function in inspect.getmembers(import_module(module), inspect.isroutine)
        if function.__doc__ and not name.startswith("_")
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("questions", nargs="*", default=QUESTIONS)
    parser.add_argument("--model", default="sentence-transformers/all-MiniLM-L6-v2", help="a name or folder")
    parser.add_argument("--slots", type=int, default=2, help="the actors, each with a copy of the model")
    parser.add_argument("--gpu", type=float, default=0, help="the share of a gpu for each actor")
    options = parser.parse_args()
    functions = summaries()
    names, texts = list(functions), [*functions.values(), *options.questions]
    began = time.monotonic()
    with isthmus.Client(slots=options.slots) as client:
        view = client.options(resources={"gpu": options.gpu}) if options.gpu else client
        batches = isthmus.ml.map_batches(Embedder, texts, batch_size=32, args=(options.model,), client=view)
        vectors = np.concatenate(list(batches))
    print(f"{len(texts)} texts in {time.monotonic() - began:.1f} s, including the loading of the model")
    for question, vector in zip(options.questions, vectors[len(names) :], strict=True):
        scores = vectors[: len(names)] @ vector
        print(f"\n{question}")
        for best in np.argsort(-scores)[:3]:
            print(f"  {scores[best]:.2f}  {names[best]:28} {texts[best][:70]}")


if __name__ == "__main__":
    main()
