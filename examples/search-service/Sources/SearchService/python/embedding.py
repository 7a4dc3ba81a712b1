"""Turns texts into vectors, and saves them."""

import json
from pathlib import Path

from sentence_transformers import SentenceTransformer

import isthmus


class Embedder:
    """A model that is loaded once, and then serves many calls."""

    def __init__(self, model: str) -> None:
        self._model = SentenceTransformer(model, device="cpu")

    @isthmus.batched(32)
    def embed(self, text: list[str]) -> list[list[float]]:
        """A vector of length 1 for each text. Texts with similar meanings get similar ones."""
        return list(self._model.encode(text, normalize_embeddings=True, show_progress_bar=False).tolist())


def back_up(vectors: dict[str, list[float]], path: str) -> int:
    """Returns the number of documents. It fails while the folder is away, as a network drive may be."""
    Path(path).write_text(json.dumps(vectors))
    return len(vectors)
