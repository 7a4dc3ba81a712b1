"""Queues, topics, locks, counters and schedules: the client's side of docs/internals/services.md."""
