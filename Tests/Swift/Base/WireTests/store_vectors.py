"""The vectors for the records of object stores (see make_vectors.py)."""

from __future__ import annotations

import struct

from vector_bytes import (
    CODECS,
    OBJECT,
    OTHER,
    STORED,
    Json,
    case,
    field,
    field_bytes,
    inline,
    object_id,
    payload,
    record,
)

MESSAGES = ("keep", "free", "serve", "close", "requested", "stored", "dropped", "report", "relayed")
TRANSFER_MESSAGES = ("offer", "read", "chunk")
FIGURES = (
    "memory_bytes",
    "memory_max",
    "spilled_bytes",
    "spill_max",
    "objects",
    "waiting",
    "transfers",
    "received_bytes",
    "sent_bytes",
    "relayed_bytes",
    "awaited_disk_bytes",
)
PERMIT = [0x0001020304050607, 0x08090A0B0C0D0E0F]
OFFER: dict[str, Json] = {
    "kind": "offer",
    "transfer": 2**40,
    "object": OBJECT,
    "permit": PERMIT,
    "codec": "pickle",
    "inline": True,
    "sizes": [150, 3 << 20, 0],
    "address": "tcp://10.0.0.7:40123",
}
READ: dict[str, Json] = {"kind": "read", "permit": PERMIT, "part": 1, "offset": 1 << 18}


def transfer_message(v: Json) -> bytes:
    out = bytes([1 + TRANSFER_MESSAGES.index(v["kind"])])
    if v["kind"] != "offer":
        return out + struct.pack("<QQIQ", *v["permit"], v["part"], v["offset"])
    out += struct.pack("<Q", v["transfer"]) + object_id(v["object"]) + struct.pack("<QQ", *v["permit"])
    out += struct.pack(
        f"<BBI{len(v['sizes'])}Q", CODECS[v["codec"]], v["inline"], len(v["sizes"]), *v["sizes"]
    )
    address = v["address"].encode()
    out += struct.pack("<H", len(address)) + address
    if "chunkPort" in v:
        out += struct.pack("<H", v["chunkPort"]) + bytes(v["chunkKey"])
    return out


def store_message(v: Json) -> bytes:
    kind = v["kind"]
    if kind == "serve":
        body = (
            struct.pack("<Q", v["transfer"])
            + object_id(v["object"])
            + struct.pack("<QB", v["peer"], v["shared"])
        )
    elif kind == "close":
        body = struct.pack("<Q", v["transfer"])
    elif kind == "report":
        body = struct.pack("<I", len(v["fields"])) + field_bytes(v["fields"])
    elif kind == "relayed":
        body = struct.pack("<Q", v["peer"]) + transfer_message(v["message"])
    elif kind == "keep":
        body = object_id(v["object"]) + struct.pack("<Q", v["size"])
    elif kind == "stored":
        body = object_id(v["object"]) + bytes([v["kept"]])
    else:
        body = object_id(v["object"])
    return bytes([1 + MESSAGES.index(kind)]) + body


def relayed(message: Json) -> Json:
    return {"kind": "relayed", "peer": OTHER, "message": message}


def store_records() -> list[Json]:
    """The cases of store.json."""
    serve = {"kind": "serve", "transfer": 2**40, "object": OBJECT, "peer": OTHER, "shared": False}
    figures = [field(name, "unsigned", 1 << 30 + number) for number, name in enumerate(FIGURES)]
    shared = OFFER | {"codec": "raw", "inline": False, "sizes": [2 << 20], "address": ""}
    values = [
        ("keep", {"kind": "keep", "object": OBJECT, "size": 3 << 20}, 0),
        ("serve", serve, 0),
        ("serve the scheduler", serve | {"peer": 0, "shared": True}, 0),
        ("close", {"kind": "close", "transfer": 2**64 - 1}, 0),
        *((kind, {"kind": kind, "object": OBJECT}, 0) for kind in ("free", "requested", "dropped")),
        ("kept", {"kind": "stored", "object": OBJECT, "kept": True}, 0),
        ("cached", {"kind": "stored", "object": OBJECT, "kept": False}, 0),
        ("report", {"kind": "report", "fields": [*figures, field("trouble", "string", "no room …")]}, 0),
        ("offer", relayed(OFFER), 0),
        ("offer of sealed chunks", relayed(OFFER | {"chunkPort": 40124, "chunkKey": list(range(32))}), 0),
        ("offer of shared memory", relayed(shared), 1),
        ("read", relayed(READ), 0),
        ("chunk", relayed(READ | {"kind": "chunk"}), 1),
    ]
    return [
        case(name, record("store", store_message(value), attachments=count), value, attachments=count)
        for name, value, count in values
    ]


def stored_values() -> list[Json]:
    """The cases of stored.json: a payload of the form `stored`, without a record around it."""
    empty = STORED | {"codec": "neutral", "attachments": 0, "size": 0}
    return [case("with buffers", payload(STORED), STORED), case("empty", payload(empty), empty)]


def memory_reports() -> list[Json]:
    """The cases of memoryReport.json."""
    value: Json = {"request": 7, "stores": inline("neutral", b"\x91\x82\xa4name\xa1w\xa7objects\x02")}
    body = struct.pack("<Q", value["request"]) + payload(value["stores"])
    return [case("one store", record("memoryReport", body), value)]


def batch_requests() -> list[Json]:
    """The cases of batches.json."""
    cases = []
    for verb, (title, name) in enumerate([("list", ""), ("describe", "größer"), ("forget", "night")], 1):
        body = struct.pack("<QB", 7, verb) + name.encode()
        cases.append(case(title, record("batches", body), {"request": 7, "verb": verb, "name": name}))
    return cases


def batch_reports() -> list[Json]:
    """The cases of batchReport.json."""
    value: Json = {"request": 7, "answer": inline("neutral", b"\x81\xa8sessions\x90")}
    body = struct.pack("<Q", value["request"]) + payload(value["answer"])
    return [case("no batch", record("batchReport", body), value)]


def suspensions() -> list[Json]:
    """The cases of suspended.json."""
    value: Json = {"request": 7, "answer": inline("neutral", b"\x92\x91\x92\x03\x07\x90")}
    body = struct.pack("<Q", value["request"]) + payload(value["answer"])
    return [case("3 to 9 have not begun", record("suspended", body), value)]


def questions_and_reports() -> dict[str, list[Json]]:
    """The cases of what a client asks about stores and batches, and of the answers, by their files."""
    return {
        "memory": [case("one request", record("memory", struct.pack("<Q", 7)), {"request": 7})],
        "memoryReport": memory_reports(),
        "batches": batch_requests(),
        "batchReport": batch_reports(),
        "suspend": [case("up to 9", record("suspend", struct.pack("<QQ", 7, 9)), {"request": 7, "last": 9})],
        "suspended": suspensions(),
    }


def client_transfers() -> list[Json]:
    """The cases of transfer.json."""
    chunk = {"number": 2**40, "sequence": 80, "part": 2, "length": 1 << 18, "offset": 5 << 30}
    sizes = [150, 6 << 30, 0]
    values: list[tuple[Json, bytes]] = [
        ({"kind": "offer", "sequence": 80, "sizes": sizes}, struct.pack("<BQI3Q", 1, 80, 3, *sizes)),
        ({"kind": "chunk", **chunk}, struct.pack("<BQQIIQ", 2, *chunk.values())),
        ({"kind": "received", "number": 2**40}, struct.pack("<BQ", 3, 2**40)),
        ({"kind": "read", **chunk}, struct.pack("<BQQIIQ", 4, *chunk.values())),
        ({"kind": "ended", "sequence": 80}, struct.pack("<BQ", 5, 80)),
        (
            {"kind": "ticket", "number": 2**63 + 1, "sequence": 80, "port": 7075, "text": "[::1]"},
            struct.pack("<BBQQ32sHH5s", 7, 2, 2**63 + 1, 80, bytes(range(32)), 7075, 5, b"[::1]"),
        ),
        (
            {"kind": "ticket ended", "number": 2**63 + 1, "length": 5 << 30, "text": "timed out"},
            struct.pack("<BQQH9s", 8, 2**63 + 1, 5 << 30, 9, b"timed out"),
        ),
    ]
    cases = []
    for value, body in values:
        count = int(value["kind"] == "chunk")
        data = record("transfer", body, attachments=count)
        cases.append(case(value["kind"], data, value, attachments=count))
    return cases


def malformed_messages() -> list[tuple[str, str, bytes]]:
    """Bodies of `store` records that must be refused."""
    values = [
        ("object too large", {"kind": "keep", "object": OBJECT, "size": 2**63}),
        ("offer without parts", relayed(OFFER | {"sizes": []})),
        ("offer, part too large", relayed(OFFER | {"sizes": [1, 2**64 - 1]})),
        ("offer, inline part larger than a frame", relayed(OFFER | {"sizes": [1 << 30]})),
        ("read, no such part", relayed(READ | {"part": 2**32 - 1})),
        ("read, offset too large", relayed(READ | {"offset": 2**63})),
    ]
    offer = store_message(relayed(OFFER))
    before_count = offer[: offer.index(struct.pack("<IQ", 3, 150))]
    return [
        ("store", "empty", b""),
        ("store", "unknown message", b"\x0a" + bytes(32)),
        ("store", "unknown transfer message", b"\x09" + bytes(8) + b"\x04" + bytes(28)),
        ("store", "offer of 4 billion parts", before_count + b"\xff" * 4 + bytes(16)),
        ("store", "offer, address not UTF-8", offer[:-1] + b"\xff"),
        *(("store", name, store_message(value)) for name, value in values),
    ]
