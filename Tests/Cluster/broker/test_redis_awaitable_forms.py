"""Queues and topics in Redis have the awaitable forms of the scheduler's."""

from __future__ import annotations

import asyncio
from datetime import timedelta

from kit.cluster import DEADLINE_SECONDS, Cluster


def test_the_forms_reach_redis(cluster: Cluster, redis: str) -> None:
    cluster.scheduler()
    client = cluster.client()

    async def main() -> None:
        queue = await client.queue_async("q", broker=redis)
        queue.put(0).result(timedelta(seconds=DEADLINE_SECONDS))
        await asyncio.gather(queue.put_async(1), queue.put_many_async([2, 3]))
        assert [message.value for message in await queue.peek_async()] == [0, 1, 2, 3]
        assert (await client.queue("q").status_async()).ready == 0
        topic = await client.topic_async("t", broker=redis)
        news = await topic.subscribe_async()
        assert (await topic.publish_async("hi"), await anext(news)) == (1, "hi")
        await news.aclose()

    asyncio.run(main())
