"""The checkers of histories: written examples, a brute-force oracle, and simulated runs of full size."""

from __future__ import annotations

import json
import math
import random
import subprocess
import sys

import pytest
from kit.cluster import ROOT
from kit.histories import (
    Model,
    SearchTooLarge,
    check_eventual,
    check_sequential,
    check_strong,
    check_weak,
    parse,
    read,
)
from kit.histories.__main__ import main

FIELDS = {
    "get": ["result"],
    "final": ["result"],
    "put": ["value"],
    "delete": ["result"],
    "cas": ["expected", "value", "result"],
    "increment": ["amount", "result"],
}


def written(text):
    """Operations as `CLIENT OP KEY START END FIELDS...` or `lose START END`, separated by semicolons."""
    records = []
    for words in map(str.split, text.replace("?", "null").replace("miss", "null").split(";")):
        client, op, key, *rest = [None, "lose", None, *words[1:]] if words[0] == "lose" else words
        fields = dict(zip(["start", "end", *FIELDS.get(op, [])], map(json.loads, rest), strict=False))
        kind = {"op": "get", "final": True} if op == "final" else {"op": op}
        records.append({"client": client, "key": key, **kind, **fields})
    return parse(records)


# Each history with the levels whose promise it keeps. Weak allows a staleness of 2.
ALL = "strong sequential weak"
EXAMPLES = {
    "concurrent read": ("a put x 0 9 1; b get x 1 2 miss; b get x 3 4 1", ALL),
    "stale read": ("a put x 0 1 1; b get x 2 3 miss", "sequential weak"),
    "too stale": ("a put x 0 1 1; b get x 4 5 miss", "sequential"),
    "reads go back": ("a put x 0 9 1; b get x 1 2 1; b get x 3 4 miss", "weak"),
    "own write missed": ("a put x 0 1 1; a get x 1 2 miss", "weak"),
    "touching is concurrent": ("a put x 0 1 1; b get x 1 2 miss", ALL),
    "read from the future": ("b get x 0 1 1; a put x 2 3 1", "sequential"),
    "never written": ("a put x 0 1 1; b get x 2 3 7", ""),
    "an order for each key only": (
        "a put x 0 1 1; a get y 2 3 miss; b put y 0 1 2; b get x 2 3 miss",
        "weak",
    ),
    "repeated value": ("a put x 0 1 1; a put x 2 3 2; a put x 4 5 1; b get x 8 9 1", ALL),
    "two cas win": ("a cas x 0 3 miss 1 true; b cas x 0 3 miss 2 true", ""),
    "one cas wins": ("a cas x 0 3 miss 1 true; b cas x 0 3 miss 2 false", ALL),
    "stale cas": ("a put x 0 1 1; b cas x 2 3 1 2 false", "sequential"),
    "two deletes win": ("a put x 0 1 1; a delete x 2 3 true; b delete x 2 3 true", ""),
    "delete of a later value": ("b cas x 0 1 miss 1 true; a delete x 2 3 true; a cas x 4 5 1 2 true", ""),
    "lost increment": ("a increment x 0 3 1 1; b increment x 0 3 1 1", ""),
    "counter restarts": ("a increment x 0 1 2 2; a delete x 2 3 true; b increment x 4 5 2 2", ALL),
    "unknown write is late": ("a put x 0 ? 1; a put x 1 2 2; a get x 3 4 2; a get x 8 9 1", ALL),
    "unknown write is early": ("a get x 0 1 1; a put x 2 ? 1", ""),
    "unknown write twice": ("a put x 0 ? 1; b get x 1 2 1; b put x 3 4 2; b get x 8 9 1", ""),
    "unknown write unread": ("a put x 0 ? 1; b delete x 1 2 true; a get x 3 ?", ALL),
    "unknown increments": (
        "a increment x 0 ? 1; a increment x 1 ? 2; a increment x 2 ? 4; b get x 3 4 5",
        ALL,
    ),
    "loss of one key": ("a put x 0 1 1; a put y 2 3 2; lose 4 5; a get x 8 9 miss; a get y 10 11 2", ALL),
    "loss at another time": ("lose 0 1; a put x 2 3 1; a get x 8 9 miss", "sequential"),
    "loss twice": ("lose 0 20; a put x 0 1 1; a get x 4 5 miss; a put x 6 7 2; a get x 10 11 miss", ""),
    "back after a loss": ("a put x 0 1 1; lose 2 3; a get x 4 5 miss; a get x 8 9 1", ""),
}


@pytest.mark.parametrize("name", EXAMPLES)
def test_examples(name):
    text, kept = EXAMPLES[name]
    for history in (written(text), written(text)[::-1]):
        faults = {
            "strong": check_strong(history),
            "sequential": check_sequential(history),
            "weak": check_weak(history, 2),
        }
        assert [level for level, fault in faults.items() if fault is None] == kept.split(), faults
        assert all("client " in fault for fault in faults.values() if fault is not None)


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("a put x 0 1 1; b put x 2 3 2; b get x 4 5 miss; a final x 8 9 1; b final x 8 9 1", None),
        ("a put x 0 ? 1; a put x 2 3 2; a final x 8 9 1", None),
        ("a put x 0 1 1; a put x 2 ? 2; a final x 8 9 1", None),
        ("a put x 0 ? 1; a final x 8 9 miss", None),
        ("a put x 0 1 1; lose 2 3; a final x 8 9 miss", None),
        ("b delete x 0 1; a put x 2 3 1; a final x 8 9 miss", None),
        ("a put y 0 1 1; b get x 2 3 1", "nobody had begun"),
        ("b get x 0 1 1; a put x 2 3 1", "nobody had begun"),
        ("a put x 0 1 1; a final x 8 9 1; b final x 8 9 miss", "disagree"),
        ("a put x 0 1 1; a final x 8 9 miss", "vanished"),
        ("a put x 0 1 1; a put x 2 3 2; a final x 8 9 1", "overwrote"),
        ("a put x 0 1 1; a delete x 2 3; a final x 8 9 1", "overwrote"),
        ("a delete x 0 1; a put x 2 3 1; a final x 8 9 miss", "overwrote"),
    ],
)
def test_eventual(text, fault):
    found = check_eventual(written(text))
    assert found is None if fault is None else fault in found


@pytest.mark.parametrize("text", ["a increment x 0 1 1 1", "a put x 0 1 1; b put x 0 1 1"])
def test_eventual_refuses_what_it_cannot_judge(text):
    with pytest.raises(ValueError):
        check_eventual(written(text))


def perform(state, record):
    """The next state of a key and the result, written apart from the checkers' model."""
    match record["op"]:
        case "get":
            return state, state
        case "put":
            return record["value"], None
        case "cas":
            return (record["value"], True) if state == record["expected"] else (state, False)
        case "increment":
            return ((state or 0) + record["amount"],) * 2
    return None, state is not None


def simulate(rng, count, *, clients=6, keys=6, lag=0, unknown=0.02, losses=1, values=10**9):
    """A run of one log, which a client reads up to `lag` entries late but never backwards."""
    log, positions, free, records = [{}], [0] * clients, [0] * clients, []
    late, lose_at = [], rng.sample(range(count), losses)

    def apply(record):
        state, result = perform(log[-1].get(record["key"]), record)
        log.append({**log[-1], record["key"]: state})
        return result

    for number in range(count):
        now = 4 * number + 4
        if number in lose_at:
            records.append({"op": "lose", "start": now - rng.randint(1, 9), "end": now + rng.randint(0, 9)})
            log.append({key: state for key, state in log[-1].items() if rng.random() < 0.5})
        if late and rng.random() < 0.1:
            apply(late.pop())
        client = rng.choice([each for each in range(clients) if free[each] < now])
        key = rng.randrange(keys)
        writes = ["increment"] * 5 if key % 3 == 1 else ["put"] * 3 + ["cas"] * 2
        record = {"client": client, "key": key, "op": rng.choice(["get"] * 6 + ["delete", *writes])}
        record |= {"value": rng.randrange(values), "amount": rng.randint(1, 3)}
        record |= {
            "expected": rng.choice(log[-9:]).get(key),
            "start": rng.randint(max(free[client], now - 20), now),
        }
        record["end"] = free[client] = now + rng.randrange(1, 4 * clients - 4 or 4)
        if rng.random() < unknown:
            record["end"] = None
            rng.choice([apply, late.append, id])(record)
        elif record["op"] == "get":
            positions[client] = max(positions[client], len(log) - 1 - rng.randint(0, lag))
            record["result"] = log[positions[client]].get(key)
        else:
            record["result"], positions[client] = apply(record), len(log) - 1
        records.append(record)
    return records


def has_order(records, precedes):
    """Tries every order of every choice of operations."""
    keys = {record["key"] for record in records if "key" in record}
    ops = [record for record in records if record["op"] != "lose"]
    ops += [
        record | {"key": key, "client": None} for record in records if record["op"] == "lose" for key in keys
    ]

    def optional(op):
        return op["end"] is None or op["op"] == "lose"

    def extend(rest, states):
        for op in rest:
            earlier = [
                other
                for other in rest
                if other is not op and other["end"] is not None and precedes(other, op)
            ]
            state, result = perform(states.get(op["key"]), op)
            if all(map(optional, earlier)) and (optional(op) or result == op["result"]):
                left = [other for other in rest if other is not op and other not in earlier]
                if extend(left, {**states, op["key"]: state}):
                    return True
        return all(map(optional, rest))

    return extend(ops, {})


def in_client_order(first, second):
    return (
        first["client"] is not None
        and first["client"] == second["client"]
        and first["start"] < second["start"]
    )


def in_real_time(first, second):
    return first["end"] < second["start"] or in_client_order(first, second)


def within_staleness(first, second):
    return first["end"] < second["start"] - 5 if second["op"] == "get" else in_real_time(first, second)


def tiny(rng):
    """A short run, mostly with a falsified result."""
    shape = {"clients": rng.randint(2, 3), "keys": rng.randint(1, 3), "values": rng.choice([3, 1000])}
    records = simulate(rng, rng.randint(3, 8), lag=3, unknown=0.2, losses=rng.random() < 0.3, **shape)
    states = [None, 1, 2, 3, *(record.get("value") for record in records)]
    for record in rng.sample(records, 2):
        if record["op"] in ("cas", "delete"):
            record["result"] = rng.random() < 0.5
        elif record["op"] in ("get", "increment"):
            record["result"] = rng.choice(states) if record["op"] == "get" else rng.randint(1, 5)
    rng.shuffle(records)
    return records


ORACLES = [
    (check_strong, in_real_time),
    (check_sequential, in_client_order),
    (lambda history: check_weak(history, 5), within_staleness),
]


@pytest.mark.parametrize(("check", "precedes"), ORACLES)
def test_verdicts_are_those_of_brute_force(check, precedes):
    good = 0
    for seed in range(600):
        records = tiny(random.Random(seed))
        expected = has_order(records, precedes)
        assert (check(parse(records)) is None) == expected, seed
        good += expected
    assert 120 < good < 480, "both verdicts must be frequent"


@pytest.mark.parametrize("keys", [4, 8])
def test_histories_of_full_size(keys):
    assert check_strong(parse(simulate(random.Random(keys), 2000, keys=keys))) is None
    history = parse(simulate(random.Random(keys), 2000, keys=keys, lag=20))
    assert check_sequential(history) is None
    assert check_weak(history, 400) is None
    assert check_strong(history) is not None
    first, *_, last = (op for op in history if op.op == "get" and op.key == 0 and op.result is not None)
    history[history.index(last)] = last._replace(result=first.result)
    assert check_sequential(history) is not None
    assert check_weak(history, 400) is not None


@pytest.mark.parametrize("check", [check_strong, check_sequential])
def test_a_search_beyond_its_bound_raises(check):
    with pytest.raises(SearchTooLarge):
        check(parse(simulate(random.Random(0), 200)), steps_max=10)


def test_another_model():
    history = written("a put x 0 1 1; b get x 2 3 7")
    assert check_strong(history, Model(lambda state, _: state)) is None


def test_bom_crlf_and_blank_lines(tmp_path):
    records = simulate(random.Random(0), 20)
    path = tmp_path / "history"
    path.write_bytes(("\ufeff\r\n" + "\r\n \r\n".join(map(json.dumps, records))).encode())
    assert read(path) == parse(records)


GET = {"client": 1, "op": "get", "key": "k", "start": 1, "end": 2, "result": None}


@pytest.mark.parametrize(
    "change", [{"op": "swap"}, {"op": "put"}, {"op": "cas"}, {"end": 0}, {"start": math.nan}, {"result": [1]}]
)
def test_a_malformed_line_is_named(tmp_path, capsys, change):
    path = tmp_path / "history"
    path.write_text(f"{json.dumps(GET)}\n\n{json.dumps(GET | change)}\n")
    assert main(["strong", str(path)]) == 2
    assert "line 3" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("outcome", "seen", "status"),
    [("ok", "a, b", 0), ("ok", "b", 1), ("info", "a, b", 0), ("info", "b", 0), ("fail", "a, b", 1)],
)
def test_edn(tmp_path, outcome, seen, status):
    events = [
        (0, "invoke", "append", '"a, "'),
        (0, outcome, "append", '"a, "'),
        (1, "invoke", "append", '"b"'),
        (1, "ok", "append", '"b"'),
        (1, "invoke", "get", "nil"),
        (1, "ok", "get", f'"{seen}"'),
    ]
    line = '{{:process {}, :type :{}, :f :{}, :key "k", :value {}}}\n'
    path = tmp_path / "history"
    path.write_text("".join(line.format(*event) for event in events))
    assert main(["strong", str(path)]) == status


def test_the_command(tmp_path):
    path = tmp_path / "history"
    path.write_text(json.dumps(GET | {"result": 7}))
    command = [sys.executable, "-m", "kit.histories", "weak", str(path), "--max-staleness", "1"]
    done = subprocess.run(command, cwd=ROOT / "Tests", capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stdout.startswith("bad: ")
    assert "client 1: get('k') -> 7 [1, 2]" in done.stdout
