"""Sends lone calls of actors straight to their executors; see docs/internals/direct-calls.md."""
