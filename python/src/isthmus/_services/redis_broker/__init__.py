"""Queues and topics on Redis Streams: the client's side of docs/internals/redis-broker.md."""
