"""Serves a model with mosec. The arguments are the model's name, and then mosec's own flags."""

from __future__ import annotations

import sys

import mosec

from . import models


class Worker(mosec.Worker):  # type: ignore[misc, unused-ignore]
    """Bodies are passed as they are, instead of as JSON."""

    resp_mime_type = "application/octet-stream"

    def __init__(self) -> None:
        super().__init__()
        # `multiprocessing` gives a worker the arguments of its parent.
        self._model: models.Model = getattr(models, sys.argv[1])()

    def deserialize(self, data: bytes) -> bytes:
        return data

    def serialize(self, data: bytes) -> bytes:
        return data

    def forward(self, data: list[bytes]) -> list[bytes]:
        return self._model.many(data)


if __name__ == "__main__":
    server = mosec.Server()
    # The wait comes from the flag `--wait`, because `max_wait_time=0` would mean the default of 10 ms.
    server.append_worker(Worker, num=models.REPLICAS, max_batch_size=models.BATCH_SIZE)
    server.run()
