"""The functions that wait for futures take jobs too."""

from __future__ import annotations

import asyncio
from concurrent.futures import CancelledError
from concurrent.futures import TimeoutError as FutureTimeoutError

import pytest
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import eventually

import isthmus


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1, state=":memory:") as made:
        yield made


def test_gather_gives_the_values_of_jobs_and_futures(client):
    job, large = client.enqueue(pow, 2, 3), client.enqueue(bytes, 3 << 20)
    nested = [job, {"task": client.submit(abs, -1), "again": job}, large]
    expected = [8, {"task": 1, "again": 8}, bytes(3 << 20)]
    assert client.gather(nested, SECONDS) == expected
    assert asyncio.run(client.gather_async(nested, SECONDS)) == expected


def test_gather_raises_the_first_failure_at_once(client):
    late, cancelled = client.enqueue(abs, 1, delay=3600), client.enqueue(abs, 1, delay=3600)
    cancelled.cancel()
    ends = {ValueError: client.enqueue(int, "x"), CancelledError: cancelled}
    for error, job in (ends | {isthmus.UnknownJob: client.job("0" * 32)}).items():
        with pytest.raises(error):
            client.gather([late, job])
    with pytest.raises(ValueError, match="invalid literal"):
        asyncio.run(client.gather_async([late, ends[ValueError]]))
    with pytest.raises(FutureTimeoutError):
        client.gather([late], 0)
    assert late.status().state == "scheduled"


def test_wait_knows_at_once_which_jobs_have_ended(client):
    late = client.enqueue(abs, 1, delay=3600)
    ended = {client.enqueue(abs, number) for number in range(20)}
    assert isthmus.wait(ended, SECONDS) == (ended, set())
    for how in ({"timeout": 0}, {"return_when": isthmus.FIRST_COMPLETED}):
        assert isthmus.wait([late, *ended], **how) == (ended, {late})
        assert asyncio.run(isthmus.wait_async([late, *ended], **how)) == (ended, {late})
    failed = client.enqueue(int, "x")
    assert isthmus.wait([late, failed], return_when=isthmus.FIRST_EXCEPTION) == ({failed}, {late})
    with pytest.raises(isthmus.UnknownJob):
        isthmus.wait([client.job("0" * 32)])
    eventually(lambda: not client._engine.ledger.calls._open, "no wait is left behind")


def test_jobs_complete_in_the_order_of_their_ends(client):
    late, early = client.enqueue(abs, 1, delay=3600), client.enqueue(int, "x")
    ends = isthmus.as_completed([late, early], SECONDS)
    assert next(ends) is early
    late.run_now()
    assert list(ends) == [late]

    async def follow(late):
        ends = isthmus.as_completed_async([late, early], SECONDS)
        assert await anext(ends) is early
        await late.run_now_async()
        assert [job async for job in ends] == [late]

    asyncio.run(follow(client.enqueue(abs, 1, delay=3600)))


def test_progress_counts_failed_jobs(client, capsys):
    given = [client.enqueue(abs, 1), client.submit(abs, 1), client.enqueue(int, "x")]
    assert isthmus.progress(given) == given
    shown = capsys.readouterr().err
    assert "3/3" in shown
    assert "failed=1" in shown


def test_a_job_that_gathers_jobs_lends_its_slot(client):
    def parent():
        own = isthmus.get_client()
        first = own.gather([own.enqueue(abs, -1)])
        return first + asyncio.run(own.gather_async([own.enqueue(abs, -2)]))

    assert client.enqueue(parent).result(SECONDS) == [1, 2]
