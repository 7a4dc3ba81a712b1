"""Builds and keeps the environments that clients ask for with `packages` and `project`.

A build has no time limit, and one that is killed starts again, up to three attempts in total. After a
failure, a worker tries again for a new client, or for a task that arrives 10 s or more later. An
environment's executors exit 10 s after its last client has left.

Tasks search the environment for modules first, and the worker's `PYTHONPATH` last. A task's child processes
find the environment's `python` and other programs first on their `PATH`.
"""
