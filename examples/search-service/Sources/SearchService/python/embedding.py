"""Turns texts into vectors."""

import logging


class Embedder:
    """A model that is loaded once, and then serves many calls."""

    def __init__(self, model: str) -> None:
        # Here, so that `isthmus bindings` can read this module without PyTorch.
        from sentence_transformers import SentenceTransformer

        self._model = SentenceTransformer(model, device="cpu")
        logging.info("loaded %s", model)

    def embed(self, texts: list[str]) -> list[list[float]]:
        """A vector of length 1 for each text. Texts with similar meanings get similar ones."""
        return list(self._model.encode(texts, normalize_embeddings=True, show_progress_bar=False).tolist())
