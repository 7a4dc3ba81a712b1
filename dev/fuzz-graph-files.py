#!/usr/bin/env python3
"""Reads damaged graph files: `dev/fuzz-graph-files.py [FILES [SEED]]`. It needs no cluster.

Each must give edges or a `GraphFileError`, and the same with Arrow's reader, with the standard library's
alone, and in small blocks.
"""

from __future__ import annotations

import random
import sys
import tempfile
from pathlib import Path
from unittest import mock

from isthmus.graph import GraphFileError
from isthmus.graph._files import pieces
from isthmus.graph._files.formats import layout_of
from isthmus.graph._files.layout import Layout, Options

SAMPLES = [
    ("a.csv", b'source,target,weight\n1,2,0.5\n2,30,-2\n"30",1,7\n4,5,1\n'),
    ("a.csv", b'from;to;note\r\nann;"b;b";x\r\n#c;ann;"y\nz"\r\nd;e;\r\n'),
    ("a.txt", b"# Directed graph\n# a\tb\n1\t2\n2\t3\n3\t1\n"),
    ("a.txt", b"ann bob 1.5\nbob  cy 2\n cy ann 3 \n"),
    ("a.txt", b"1 2 {'weight': 2}\n2 3 {}\n"),
    ("a.txt", b"% asym weighted\n% 2 3 3\n1 2 1.5\n2 3 2\n"),
    ("a.mtx", b"%%MatrixMarket matrix coordinate real skew-symmetric\n3 3 2\n2 1 .5\n3 1 2\n"),
    ("a.graph", b"3 2 1\n2 5\n1 5 3 6\n2 6\n"),
    ("a.csv", b",a,b,c\na,0,1,2\nb,0,0,.5\nc,1,,0\n"),
    ("a.net", b'*Vertices 2\n1 "a" .1 .2 box\n2 b\n*Arcs\n1 2 3\n*Edgeslist\n1 2\n*Matrix\n0 1\n1 0\n'),
    ("a.gml", b'graph [ node [ id 1 label "a" x 2 ] node [ id 2 ]\nedge [ source 1 target 2 weight 3 ] ]'),
    ("a.graphml", b'<graphml><graph><node id="1"/><edge source="1" target="2"/></graph></graphml>'),
]
INSERTS = [
    *(bytes([byte]) for byte in b'\n\n\r\t  ,,;""##%01-.ex\0\xff\x0b'),
    "\xa0".encode(),
    "\ufeff".encode(),
    b"9" * 20,
]


def damaged(chance: random.Random, content: bytes) -> bytes:
    """The content with a few bytes inserted, replaced or removed."""
    for _ in range(chance.randint(1, 3)):
        place = chance.randrange(len(content) + 1)
        insert = chance.choice(INSERTS) * (chance.random() < 0.8)
        content = content[:place] + insert + content[place + chance.choice([0, 0, 1, 4]) :]
    return content


def outcome(layout: Layout, size: int) -> object:
    """The edges, or None after an error."""
    found = []
    try:
        for rows, _ in pieces.rows_in(pieces.Piece(layout), size):
            weights = [None] * len(rows.sources) if rows.weights is None else rows.weights.tolist()
            ends = (map(str, ids.to_pylist()) for ids in (rows.sources, rows.targets))
            found += zip(*ends, weights, strict=True)
    except GraphFileError:
        return None
    return sorted(found)


def main(count: int = 10_000, seed: int = 0) -> None:
    """Stops at the first file that fails, and shows it."""
    chance, refused = random.Random(seed), 0
    with tempfile.TemporaryDirectory() as folder:
        for _ in range(count):
            name, content = chance.choice(SAMPLES)
            path, content = Path(folder, name), damaged(chance, content)
            path.write_bytes(content)
            try:
                layout = layout_of(str(path), Options())
                quick, small = outcome(layout, 1 << 20), outcome(layout, 7)
                with mock.patch.object(pieces, "quick_cells", return_value=None):
                    careful = outcome(layout, 1 << 20)
                assert quick == small == careful, (quick, small, careful)
                refused += quick is None
            except GraphFileError:
                refused += 1
            except Exception:
                print(name, content)
                raise
    print(f"{count} files, of which {refused} were refused")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
