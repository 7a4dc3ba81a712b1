"""`python -m benchmarks.viz_tiles`: the tiles of a map on one slot, beside datashader on one thread.

The points are a mixture of normal distributions, in random order. The time of Isthmus is that of an HTTP
request, with its task, the PNG and the cache. Datashader counts, colours and writes the same tile. Each tile
is asked for once, and the pixels that both have filled are compared. `--points 200000` takes a few seconds.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import io
import json
import statistics
import time
from collections.abc import Callable
from typing import Any, TypeVar
from urllib.parse import urlsplit

import datashader
import numpy as np
import pandas as pd
from PIL import Image

import isthmus
from isthmus import viz

from .rows import Row

SEED = 1
CLUSTERS = 40
DEEP_LEVEL = 6
TILE = 256

T = TypeVar("T")
Place = tuple[int, int, int]


def mixture(count: int) -> pd.DataFrame:
    rng = np.random.default_rng(SEED)
    which = rng.integers(0, CLUSTERS, count, dtype=np.uint8)
    spreads = rng.uniform(0.02, 0.2, CLUSTERS)[which]
    return pd.DataFrame(
        {name: rng.uniform(-1, 1, CLUSTERS)[which] + spreads * rng.standard_normal(count) for name in "xy"}
    )


def timed(call: Callable[..., T], *arguments: Any) -> tuple[float, T]:
    start = time.perf_counter()
    result = call(*arguments)
    return time.perf_counter() - start, result


class Browser:
    """Asks for the files of a map over one connection, as its page does."""

    def __init__(self, url: str) -> None:
        self.url = urlsplit(url)
        self.connection = http.client.HTTPConnection(self.url.netloc)
        self.axes = json.loads(self.get("scene.js").partition(b"(")[2].rpartition(b")")[0])["axes"]

    def close(self) -> None:
        self.connection.close()

    def get(self, name: str) -> bytes:
        self.connection.request("GET", self.url.path + name)
        response = self.connection.getresponse()
        body = response.read()
        if response.status != 200:
            raise RuntimeError(f"{name}: {body.decode()}")
        return body

    def tile(self, place: Place) -> bytes:
        return self.get("tiles/{}/{}/{}.png".format(*place))

    def place_of(self, level: int, point: Any) -> Place:
        """The tile that has a point."""
        x, y = (
            (at - axis["centre"]) / axis["radius"] * axis["share"] / 2
            for at, axis in zip(point, self.axes, strict=True)
        )
        return level, int((0.5 + x) * 2**level), int((0.5 - y) * 2**level)

    def ranges(self, place: Place) -> list[tuple[float, ...]]:
        """The x and y that a tile covers."""
        level, column, row = place
        return [
            tuple(
                axis["centre"] + (2 * edge / 2**level - 1) / axis["share"] * axis["radius"]
                for edge in (first, first + 1)
            )
            for axis, first in zip(self.axes, (column, 2**level - 1 - row), strict=True)
        ]


def their_tile(frame: pd.DataFrame, ranges: list[tuple[float, ...]]) -> bytes:
    grid = datashader.Canvas(TILE, TILE, *ranges).points(frame, "x", "y")
    written = io.BytesIO()
    datashader.tf.shade(grid, how="eq_hist").to_pil().save(written, "PNG", compress_level=1)
    return written.getvalue()


def compare(what: str, browser: Browser, frame: pd.DataFrame, places: list[Place]) -> None:
    """The first place is not timed. It fits the level's colour scale, and compiles the peer."""
    ours, theirs = [], []
    for place in places:
        our_time, our_file = timed(browser.tile, place)
        their_time, their_file = timed(their_tile, frame, browser.ranges(place))
        ours.append(our_time)
        theirs.append(their_time)
        filled = np.asarray(Image.open(io.BytesIO(our_file)).convert("RGB")).any(axis=2)
        # The ranges are rounded, which may move a point that is on the edge of a pixel.
        if (filled != (np.asarray(Image.open(io.BytesIO(their_file)))[:, :, 3] > 0)).sum() > 2:
            raise SystemExit(f"the tile {place} differs from datashader's")
    medians = [1000 * statistics.median(times[1:]) for times in (ours, theirs)]
    Row(what, medians[0], "ms", "datashader", medians[1]).report()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.viz_tiles", description=__doc__)
    parser.add_argument("--points", type=int, default=20_000_000)
    parser.add_argument("--turns", type=int, default=25, help="tiles of each level")
    options = parser.parse_args()
    frame, size = mixture(options.points), f"{options.points / 1e6:g} million points"
    with isthmus.Client(slots=1) as client:
        scene = viz.points(frame, "x", "y", radius=0, background="black", client=client)
        seconds, served = timed(scene.serve)
        Row(f"sorting {size} for a map", seconds, "s").report()
        with served, contextlib.closing(Browser(served.url)) as browser:
            for name, level in (("deep tile", DEEP_LEVEL), ("level 2 tile", 2)):
                # People look where the points are, so a tile is as likely as it is full.
                points = frame.head(100 * options.turns).to_numpy()
                places = list(dict.fromkeys(browser.place_of(level, point) for point in points))
                places = places[: options.turns + 1]
                compare(f"{name} of {size}", browser, frame, places)
            again = statistics.median(timed(browser.tile, place)[0] for place in places)
            Row("tile from the cache", 1000 * again, "ms").report()


if __name__ == "__main__":
    main()
