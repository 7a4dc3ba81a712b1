"""The models that Isthmus and its peers run. Each takes the bytes of a request and returns float32 bytes."""

from __future__ import annotations

import abc
import time

import numpy as np

REPLICAS = 2
BATCH_SIZE = 32
#: More than a batch, so that an answer that reaches the wrong caller is noticed.
BODIES = 64


class Model(abc.ABC):
    """A pool calls `one`, or `many` if it makes batches."""

    title: str

    @staticmethod
    def bodies() -> list[bytes]:
        """The requests, which all have different answers."""
        return [np.float32(number).tobytes() for number in range(BODIES)]

    @abc.abstractmethod
    def many(self, bodies: list[bytes]) -> list[bytes]:
        """An answer for each request."""

    def one(self, body: bytes) -> bytes:
        return self.many([body])[0]


class Empty(Model):
    title = "an empty method"

    def many(self, bodies: list[bytes]) -> list[bytes]:
        return bodies

    def one(self, body: bytes) -> bytes:
        return body


class Sleeping(Model):
    """Like a model on an accelerator, it leaves the cores to the server and the load generator."""

    title = "a model that sleeps"
    SECONDS_PER_INPUT = 0.004

    def many(self, bodies: list[bytes]) -> list[bytes]:
        time.sleep(self.SECONDS_PER_INPUT * len(bodies))
        return bodies


class Layers(Model):
    title = "six layers"
    WIDTH = 1024

    def __init__(self) -> None:
        shape = (6, self.WIDTH, self.WIDTH)
        self._weights = np.random.default_rng(0).standard_normal(shape, dtype=np.float32)
        # With this scale, the values neither vanish nor grow from layer to layer.
        self._weights *= (2 / self.WIDTH) ** 0.5

    @staticmethod
    def bodies() -> list[bytes]:
        rows = np.random.default_rng(1).standard_normal((BODIES, Layers.WIDTH), dtype=np.float32)
        return [row.tobytes() for row in rows]

    def many(self, bodies: list[bytes]) -> list[bytes]:
        rows = np.frombuffer(b"".join(bodies), np.float32).reshape(len(bodies), self.WIDTH)
        for layer in self._weights:
            rows = np.maximum(rows @ layer, 0)
        return [row.tobytes() for row in rows]


class MiniLM(Model):
    title = "MiniLM"

    def __init__(self) -> None:
        import onnxruntime
        from tokenizers import Tokenizer

        weights, vocabulary = self.files(download=False)
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = options.inter_op_num_threads = 1
        self._session = onnxruntime.InferenceSession(weights, options, providers=["CPUExecutionProvider"])
        self._tokenizer = Tokenizer.from_file(vocabulary).compile()

    @staticmethod
    def files(*, download: bool) -> list[str]:
        """The paths of the weights and of the tokenizer. Replicas do not download them."""
        from huggingface_hub import hf_hub_download

        return [
            hf_hub_download("Xenova/all-MiniLM-L6-v2", name, local_files_only=not download)
            for name in ("onnx/model.onnx", "tokenizer.json")
        ]

    @staticmethod
    def bodies() -> list[bytes]:
        text = "Sentence number {} is about the weather, and about little else."
        return [text.format(number).encode() for number in range(BODIES)]

    def many(self, bodies: list[bytes]) -> list[bytes]:
        # `encode_batch` may use threads, and the tokenizer's file would pad each text to 128 tokens.
        texts = [self._tokenizer.encode(body.decode(), padding=None).ids for body in bodies]
        longest = max(map(len, texts))
        tokens = np.array([text + [0] * (longest - len(text)) for text in texts], np.int64)
        mask = (tokens != 0).astype(np.int64)
        inputs = {"input_ids": tokens, "attention_mask": mask, "token_type_ids": np.zeros_like(tokens)}
        sums = (self._session.run(None, inputs)[0] * mask[:, :, None].astype(np.float32)).sum(axis=1)
        return [row.tobytes() for row in sums / np.linalg.norm(sums, axis=1, keepdims=True)]
