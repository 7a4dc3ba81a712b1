"""Tasks and a model for a CUDA device. Only their processes import PyTorch, as in a client without a GPU."""

from __future__ import annotations

import functools
from importlib import import_module
from typing import Any

import numpy as np

TOKENS = 128
VOCABULARY = 30_000


class Encoder:
    """A transformer of the size of BERT base, with seeded random weights."""

    def __init__(self) -> None:
        torch = import_module("torch")
        torch.manual_seed(0)
        layer = torch.nn.TransformerEncoderLayer(768, 12, 3072, batch_first=True)
        layers = [torch.nn.Embedding(VOCABULARY, 768), torch.nn.TransformerEncoder(layer, 12)]
        self.torch = torch
        self.model = torch.nn.Sequential(*layers).eval().to("cuda", torch.float16)

    def embed(self, texts: list[Any]) -> Any:
        """A vector for each array of tokens."""
        with self.torch.inference_mode():
            tokens = self.torch.from_numpy(np.stack(texts)).cuda()
            return self.model(tokens).float().mean(dim=1).cpu().numpy()


@functools.cache
def _encoder() -> Encoder:
    return Encoder()


def embed_one(text: Any) -> Any:
    """A call of the model that this process keeps, for a pool without actors."""
    return _encoder().embed([text])[0]


def multiply(size: int) -> float:
    """Square a matrix of ones on the device. Each element of the result is `size`."""
    matrix = import_module("torch").ones(size, size, device="cuda")
    return float((matrix @ matrix)[0, 0])
