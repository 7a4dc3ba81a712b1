"""The gRPC services `Broker` and `Services`, from a program that has only grpcio."""

from __future__ import annotations

import json
import math
import re
import shutil
import struct
import subprocess
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc
import msgpack
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from kit.cluster import ROOT, eventually, temporary_cluster
from kit.grpc_broker import PROTOS, SECONDS, Broker, decode, messages, service_code

from isthmus_bridge.values.neutral import Packed

Code = grpc.StatusCode
Value = messages.Value
#: An array of two bytes, which has no form in JSON.
ARRAY = Value(msgpack=msgpack.packb(msgpack.ExtType(1, b"\x03|u1\x01" + struct.pack("<Q", 2) + b"ab")))


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster:
        cluster.scheduler()
        yield cluster
        assert cluster.processes["scheduler"].poll() is None, cluster.log("scheduler")


@pytest.fixture
def broker(shared):
    with Broker(shared.directory / "control.sock") as broker:
        yield broker


@pytest.fixture
def name():
    return uuid.uuid4().hex


def refusal(call, *arguments, **keywords):
    with pytest.raises(grpc.RpcError) as caught:
        call(*arguments, **keywords)
    return caught.value


def figures(broker, name, *keys):
    (row,) = broker.call("queues", "list", name)
    return tuple(row[key] for key in keys)


def test_messages_come_by_priority_with_their_fields(broker, name):
    first = broker.put(name, {"order": 7}, b"\x00\xff")
    urgent = broker.put(name, "urgent", priority=5)
    broker.put(name, "later", delay_us=3_600_000_000)
    consumer = broker.consume(name, prefetch=10)
    got = [consumer.get() for _ in range(3)]
    assert [(m.id, decode(m.value), m.priority, m.deliveries) for m in got] == [
        (urgent, "urgent", 5, 1),
        (first, {"order": 7}, 0, 1),
        (first + 1, b"\x00\xff", 0, 1),
    ]
    assert 1.6e15 < got[1].time_us <= got[0].time_us
    ids = [m.id for m in got]
    assert consumer.ack(*ids) == messages.Confirmation(ids=ids)
    assert consumer.ack(first) == messages.Confirmation(ids=[first], lost=True)
    assert figures(broker, name, "ready", "held", "delayed") == (0, 0, 1)


def test_prefetch_bounds_what_a_consumer_holds(broker, name):
    first = broker.put(name, *range(6))
    consumer = broker.consume(name, prefetch=2, max_messages=3)
    assert [consumer.get().id for _ in range(2)] == [first, first + 1]
    assert consumer.ack(first + 5).lost
    assert figures(broker, name, "ready", "held") == (4, 2)
    consumer.ack(first, first + 1)
    consumer.ack(consumer.get().id)
    assert consumer.close() == []
    assert figures(broker, name, "ready", "held") == (3, 0)


def test_a_nack_counts_unless_the_message_was_unread(broker, name):
    sent = broker.put(name, 1)
    consumer = broker.consume(name)
    counts = []
    for fields in ({"unread": True}, {}, {"dead": True, "reason": "no stock"}):
        counts.append(consumer.get().deliveries)
        assert not consumer.nack(sent, **fields).lost
    assert counts == [1, 1, 2]
    assert "no stock" in broker.consume(f"{name}.dead").get().reason


def test_the_end_of_the_requests_confirms_acks_and_returns_the_rest(broker, name):
    first = broker.put(name, "done", "left")
    consumer = broker.consume(name, prefetch=2)
    assert [consumer.get().id for _ in range(2)] == [first, first + 1]
    consumer.send(ack=messages.Ack(ids=[first]))
    assert [response.confirmation.ids for response in consumer.close()] == [[first]]
    assert figures(broker, name, "ready", "held", "consumers") == (1, 0, 0)


def test_a_put_that_gives_up_adds_nothing_later(broker, name):
    broker.call("queues", "configure", name, max_messages=1)
    broker.put(name, "first")
    full = refusal(broker.put, name, "refused", fail_when_full=True)
    assert (full.code(), service_code(full)) == (Code.RESOURCE_EXHAUSTED, "full")
    waiting = broker.stub.Put.future(messages.PutRequest(queue=name, values=[Value(json="1")]))
    eventually(lambda: figures(broker, name, "waiting_puts") == (1,), "the put waits")
    waiting.cancel()
    eventually(lambda: figures(broker, name, "waiting_puts") == (0,), "it has given up")
    assert broker.call("queues", "purge", name) == 1
    assert figures(broker, name, "ready") == (0,)


def test_more_calls_at_once_than_the_scheduler_has_room_for(broker, name):
    request = messages.PutRequest(queue=name, values=[Value(json="1")])
    calls = [broker.stub.Put.future(request, timeout=SECONDS) for _ in range(600)]
    assert len({call.result().first_id for call in calls}) == 600


SCALARS = st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.text()
SCALARS |= st.floats(allow_nan=False, allow_infinity=False)
VALUES = st.recursive(
    SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=8
)


def test_json_and_messagepack_carry_the_same_values(broker, name):
    as_json = broker.subscribe(name)
    as_msgpack = broker.subscribe(name, form=messages.FORM_MSGPACK)

    @settings(
        max_examples=60,
        derandomize=True,
        deadline=None,
        database=None,
        suppress_health_check=list(HealthCheck),
    )
    @given(VALUES, st.booleans())
    def check(value, plain):
        text = json.dumps(value, ensure_ascii=plain, indent=1 if plain else None)
        assert broker.publish(name, Value(json=text), Value(msgpack=msgpack.packb(value))) == 2
        for _ in range(2):
            # Unlike equality, this tells 1 from 1.0 and True, and sees the order of keys.
            assert repr(json.loads(as_json.next().value.json)) == repr(value)
            assert repr(msgpack.unpackb(as_msgpack.next().value.msgpack)) == repr(value)

    check()


def test_what_json_lacks_follows_the_conventions(broker, name):
    identifier = uuid.UUID(int=0xAB << 64)
    value = {
        7: b"\xfb\xff",
        None: msgpack.ExtType(3, identifier.bytes),
        "decimal": msgpack.ExtType(4, struct.pack("<Bi", 1, -2) + b"1250"),
        "times": [msgpack.ExtType(5, struct.pack("<q", time)) for time in (-1, 1_772_334_000_000_042)],
    }
    broker.put(name, Value(msgpack=msgpack.packb(value)), Value(msgpack=msgpack.packb(b"whole")))
    consumer = broker.consume(name, prefetch=2)
    assert decode(consumer.get().value) == {
        "7": "+/8=",
        "null": str(identifier),
        "decimal": -12.5,
        "times": ["1969-12-31T23:59:59.999999Z", "2026-03-01T03:00:00.000042Z"],
    }
    assert consumer.get().value == Value(raw=b"whole")


def test_the_origin_of_a_record_is_neither_taken_nor_given(shared, broker, name):
    labels = {"origin": msgpack.ExtType(8, b"."), "changed": []}
    message = msgpack.packb([{"isthmus.labelled": [{"cents": 300}, labels]}])
    assert refusal(broker.put, name, Value(msgpack=message)).code() == Code.INVALID_ARGUMENT
    with shared.client() as client:
        # Swift writes a record from Python in this way.
        client.queue(name, codec="neutral").put(Packed(message))
    assert decode(broker.consume(name).get().value) == [{"cents": 300}]


def test_a_wrong_value_is_refused_with_all_of_its_call(broker, name):
    texts = ["", "{", "[1,]", '{"a" 1}', "{a:1}", "01", "1.", "-", "1e", "NaN", "1 2", '"\n"', '"\\x"', '"a']
    texts += ['"\\ud800"', '"\\ud800\\u0041"', '"\\udc00"', '"\\u12"', "1e999", str(2**64), "[" * 50_000]
    wrong = [Value(json=text) for text in texts]
    wrong += [Value(), Value(msgpack=b""), Value(msgpack=b"\x92\x01"), Value(msgpack=b"\x01\x02")]
    for value in wrong:
        error = refusal(broker.put, name, "fine", value)
        assert (error.code(), "`values[1]`" in error.details()) == (Code.INVALID_ARGUMENT, True), value
    assert "at byte 3" in refusal(broker.put, name, Value(json="[1,]")).details()
    assert figures(broker, name, "ready") == (0,)


def test_wrong_requests_are_refused(broker, name):
    def without_open():
        next(broker.stub.Consume(iter([messages.ConsumeRequest(ack=messages.Ack(ids=[1]))]), timeout=SECONDS))

    twice = broker.consume(name)
    twice.send(open=messages.Open(queue=name))
    for words, call in {
        "`values` is empty": lambda: broker.put(name),
        "a name has": lambda: broker.put("", 1),
        "delay_us": lambda: broker.put(name, 1, delay_us=2**64 - 1),
        "`prefetch`": lambda: broker.consume(name, prefetch=2**32 - 1).get(),
        "`form`": lambda: broker.consume(name, form=9).get(),
        "`ack.ids` is empty": lambda: broker.consume(name).ack(),
        "must be `open`": without_open,
        "all others": twice.get,
        "`when_slow`": lambda: broker.subscribe(name, when_slow=9),
        "no service": lambda: broker.call("x" * 100_000, "list"),
        "colour": lambda: broker.call("queues", "configure", name, colour=1),
        "call Stream": lambda: broker.call("topics", "subscribe", name),
        "`arguments`": lambda: broker.services.Call(messages.CallRequest(arguments="{"), timeout=SECONDS),
    }.items():
        error = refusal(call)
        assert (error.code(), words in error.details()) == (Code.INVALID_ARGUMENT, True), error.details()


def test_the_largest_message_passes_and_larger_ones_are_told_why_not(broker, name):
    consumer = broker.consume(name)
    for size in ((8 << 20) + 1, 40 << 20):
        error = refusal(broker.put, name, bytes(size))
        assert (error.code(), service_code(error)) == (Code.RESOURCE_EXHAUSTED, "tooLarge")
        assert "limit" in error.details()
    broker.put(name, bytes(8 << 20))
    message = consumer.get()
    assert len(message.value.raw) == 8 << 20
    error = refusal(consumer.nack, message.id, reason="x" * (17 << 20))
    assert (error.code(), service_code(error)) == (Code.RESOURCE_EXHAUSTED, "tooLarge")
    eventually(lambda: figures(broker, name, "ready") == (1,), "the ended stream has returned its message")


def test_an_unreadable_dead_letter_is_delivered_as_such(broker, name):
    broker.put(name, ARRAY, Value(msgpack=msgpack.packb(math.nan)), "fine")
    assert decode(broker.consume(name, max_messages=1).get().value) == "fine"
    dead = broker.consume(f"{name}.dead").get()
    assert "JSON" in dead.reason
    assert dead.value.unreadable.size_bytes == len(ARRAY.msgpack)


def test_a_gap_ends_a_subscription_with_data_loss(broker, name):
    subscription = broker.subscribe(name)
    broker.publish(name, 1, ARRAY, 2)
    assert subscription.next().value.json == "1"
    with pytest.raises(grpc.RpcError) as raised:
        subscription.next()
    assert raised.value.code() == grpc.StatusCode.DATA_LOSS


def test_a_subscriber_that_skips_counts_unreadable_messages_as_missed(broker, name):
    subscription = broker.subscribe(name, skips=True)
    broker.publish(name, ARRAY, ARRAY, 1, 2, ARRAY)
    got = [subscription.next() for _ in range(3)]
    assert [(one.missed, one.value.json) for one in got] == [(2, "1"), (0, "2"), (1, "")]
    subscription.cancel()
    eventually(lambda: broker.publish(name, 3) == 0, "the subscription has ended")


def test_a_stream_goes_on_beyond_its_first_credit(broker, name):
    request = messages.CallRequest(service="topics", verb="subscribe", name=name)
    stream = broker.reading(broker.services.Stream(request))
    assert not stream.next().values
    broker.publish(name, *range(300))
    got = []
    while len(got) < 300:
        got += map(decode, stream.next().values)
    assert got == list(range(300))


def test_verbs_can_be_called_but_none_that_runs_code(broker, name):
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(broker.call, "counters", "wait", name, at_least=5)
        assert broker.call("counters", "add", name, amount=5) == 5
        assert waiting.result(SECONDS) == 5
    tokens = [broker.call("locks", "acquire", name) for _ in range(2)]
    assert tokens[0] < tokens[1]
    assert refusal(broker.call, "locks", "release", name, token=tokens[1]).code() is Code.FAILED_PRECONDITION
    assert refusal(broker.call, "queues", "serve", name).code() is Code.PERMISSION_DENIED


@pytest.mark.parametrize(
    ("service", "verb", "target"),
    [
        ("queues", "put", "celery/shop:app/celery"),
        ("queues", "put", "celery/shop:app/celery.dead"),
        ("queues", "put", "celery/shop:app/\N{COMBINING ACUTE ACCENT}"),
        ("queues", "put", "celery/shop:app/"),
        ("topics", "publish", "isthmus.optuna/study"),
        ("topics", "publish", "isthmus.optuna/study/trial"),
    ],
)
def test_nothing_is_sent_where_messages_can_run_code(broker, service, verb, target):
    for value in (Value(raw=b"x"), Value(msgpack=msgpack.packb(b"x")), Value(json="[1]")):
        request = messages.CallRequest(service=service, verb=verb, name=target, values=[value])
        errors = [
            refusal(getattr(broker, verb), target, value),
            refusal(broker.services.Call, request, timeout=SECONDS),
            refusal(next, broker.services.Stream(request, timeout=SECONDS)),
        ]
        assert {error.code() for error in errors} == {Code.PERMISSION_DENIED}
    assert broker.call("queues", "purge", target) == 0


def test_similar_names_stay_open(broker):
    for target in ("celery", "celery/orders", "my/celery/a/b", "isthmus.events"):
        broker.put(target, b"x")
        broker.publish(target, b"x")


def test_the_manual_lists_all_that_a_token_permits(broker, name):
    page = (ROOT / "docs/deploy/security.md").read_text().split("## Tokens")[1].split("\n## ")[0]
    for pattern, files in [
        (r"rpc (\w+)\(", PROTOS.glob("isthmus/**/*.proto")),
        (r'iew\("(\w+)".*isAction: true', ROOT.glob("Sources/**/*.swift")),
    ]:
        found = {word for file in files for word in re.findall(pattern, file.read_text())}
        assert found
        assert found <= set(re.findall(r"`(\w+)`", page))

    def offered(service: str) -> str:
        return str(refusal(broker.call, service, "other", name).details().partition("only ")[2].split(";")[0])

    rows = re.findall(r"^\| `([a-z]+)` \| (.*?) \|", page, re.MULTILINE)
    permitted = {service: verbs for service in offered("other").split(", ") if (verbs := offered(service))}
    assert permitted == {service: verbs.replace("`", "") for service, verbs in rows}
    closed = "actors.load actors.save caches.relay checks.ask jobs.enqueue schedules.put streams.read"
    for verb in closed.split():
        assert refusal(broker.call, *verb.split("."), name).code() is Code.PERMISSION_DENIED


def test_the_example_of_the_guide(shared, tmp_path):
    page = (ROOT / "docs/guides/queues.md").read_text().split("\n## gRPC")[1].split("\n## Redis")[0]
    example = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    (tmp_path / "example.py").write_text("\n".join(example))
    shutil.copy(PROTOS / "isthmus/broker/v1/broker.proto", tmp_path / "isthmus_broker.proto")
    protoc = [
        "-m",
        "grpc_tools.protoc",
        "-I.",
        "--python_out=.",
        "--grpc_python_out=.",
        "isthmus_broker.proto",
    ]
    subprocess.run([sys.executable, *protoc], cwd=tmp_path, check=True)
    command = [sys.executable, "example.py", str(shared.directory / "control.sock")]
    printed = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=SECONDS)
    assert printed.splitlines() == ["ship 0", "ship 1", "ship 2", "price 17.5"]
