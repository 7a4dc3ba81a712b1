"""The peer: FastAPI in its fastest usual form, on the listening socket whose descriptor is the argument."""

from __future__ import annotations

import socket
import sys

import msgspec
import numpy as np
import orjson
import uvicorn
from fastapi import FastAPI, Request, Response
from pydantic import BaseModel

from . import work

#: A connection must outlast the turns of the others.
KEEP_ALIVE_SECONDS = 600
LINES = msgspec.json.Decoder(list[work.Line])


class Pair(BaseModel):
    a: int
    b: int


# With `async`, FastAPI saves the detour through a thread.
async def add(pair: Pair) -> int:
    return work.add(pair.a, pair.b)


async def double(request: Request) -> Response:
    doubled = work.double(np.array(orjson.loads(await request.body()), dtype=float))
    return Response(orjson.dumps(doubled, option=orjson.OPT_SERIALIZE_NUMPY), media_type="application/json")


async def reverse(request: Request) -> Response:
    lines = work.reverse(LINES.decode(await request.body()))
    return Response(msgspec.json.encode(lines), media_type="application/json")


def main() -> None:
    app = FastAPI(openapi_url=None)
    app.post("/add")(add)
    app.post("/double")(double)
    app.post("/reverse")(reverse)
    config = uvicorn.Config(
        app,
        loop="uvloop",
        http="httptools",
        access_log=False,
        log_level="warning",
        proxy_headers=False,
        timeout_keep_alive=KEEP_ALIVE_SECONDS,
    )
    uvicorn.Server(config).run([socket.socket(fileno=int(sys.argv[1]))])


if __name__ == "__main__":
    main()
