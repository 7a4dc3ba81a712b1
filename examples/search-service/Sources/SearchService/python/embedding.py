"""Turns texts into vectors."""

import logging


class Embedder:
    """A model that is loaded once, and then serves many calls."""

    def __init__(self, model: str) -> None:
        # Here, so that `isthmus bindings` can read this module without PyTorch.
        from sentence_transformers import SentenceTransformer

        self._model = SentenceTransformer(model, device="cpu")
        logging.info("loaded %s", model)

    def embed(self, text: str) -> list[float]:
        """A vector of length 1. Texts with similar meanings get similar ones."""
        vector = self._model.encode(text, normalize_embeddings=True, show_progress_bar=False)
        return list(vector.tolist())
