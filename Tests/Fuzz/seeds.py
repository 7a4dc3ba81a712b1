"""Write the initial inputs of the fuzzer: the vectors of the protocol and the committed corpus.

    python3 Tests/Fuzz/seeds.py FOLDER

The inputs are written to FOLDER/handshake, FOLDER/frame, FOLDER/record, and so on.
"""

from __future__ import annotations

import hashlib
import json
import struct
import sys
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
VECTORS = HERE.parent / "Swift/Base/WireTests" / "Vectors"
DECODERS = ("handshake", "frame", "record", "neutral", "column", "store", "journal", "resp", "gossip", "zmtp")
RECORD_HEADER_BYTES = 8
DECODER_OF_FILE = {
    "hello": "handshake",
    "welcome": "handshake",
    "refusal": "handshake",
    "frame": "frame",
    "piece": "frame",
    "neutral": "neutral",
    "column": "column",
}


def inputs() -> Iterator[tuple[str, bytes]]:
    """All known inputs, each with the name of its decoder."""
    for file in sorted(VECTORS.glob("*.json")):
        for case in json.loads(file.read_text()):
            decoder = case["of"] if file.stem == "malformed" else DECODER_OF_FILE.get(file.stem, "record")
            data = bytes.fromhex(case["hex"])
            if file.stem == "stored":
                # A payload, which becomes the body of a `value` record.
                data = struct.pack("<BBHI16x", 57, 0, 0, 16 + len(data)) + data
            yield decoder, data
            if file.stem == "store":
                yield "store", data[RECORD_HEADER_BYTES:]
            if decoder == "record":
                yield "frame", bytes((1, 4, 0, 0, 1, 0, 0, 0)) + bytes(32) + data
    # Nested lists that announce 4,096 elements each. A decoder must not allocate memory for all of them.
    yield "neutral", b"\xdc\x10\x00" * 128 + b"\xc0" * 4096
    # A segment with one sealed record. Its checksums are those of JournalHarness.swift.
    headers = (struct.pack("<8s7Q", b"ISTHMUSJ", 1, 0, 128, 1, serial, 147, 0) for serial in (0, 1))
    yield "journal", b"".join(headers) + struct.pack("<QQ3s", 3, 0, b"abc")
    yield "resp", b"+OK\r\n-ERR no\r\n*3\r\n:-7\r\n$2\r\nab\r\n*1\r\n$-1\r\n"
    body = json.loads((HERE.parent / "Cluster" / "stored" / "gossip-1.json").read_text())["pull_body"]
    yield "gossip", struct.pack("<2sBI3Q", b"IG", 1, 0, 1, 2, 3) + bytes.fromhex(body)
    # Each `Start` of ZmtpHarness.swift.
    plain, curve = (struct.pack("B8x3B52s", 0xFF, 0x7F, 3, 0, name) for name in (b"NULL", b"CURVE"))
    dealer, ping = b"\x0bSocket-Type\0\0\0\6DEALER", b"\4PING\0\0"
    request = struct.pack("2B8x2B11xB16x", 1, 8, 0, 28, 0x80)
    beginnings = (
        plain + b"\4\x1c\5READY" + dealer + b"\4\7" + ping + request * 40,
        curve + b"\4\xc8\5HELLO\1" + bytes(193),
        struct.pack("!BQ9s300x", 6, 309, b"\x08INITIATE"),
        bytes(range(128)) + dealer,
        dealer,
        b"\2" + ping,
    )
    for start, data in enumerate(beginnings):
        yield "zmtp", bytes((start, 255)) + data
    for decoder in DECODERS:
        corpus = HERE / "Corpus" / f"{decoder}.txt"
        if corpus.exists():
            for line in corpus.read_text().splitlines():
                yield decoder, bytes.fromhex(line.split()[0])


def main() -> None:
    folder = Path(sys.argv[1])
    for decoder in DECODERS:
        (folder / decoder).mkdir(parents=True, exist_ok=True)
    for decoder, data in inputs():
        (folder / decoder / hashlib.sha1(data).hexdigest()).write_bytes(data)


if __name__ == "__main__":
    main()
