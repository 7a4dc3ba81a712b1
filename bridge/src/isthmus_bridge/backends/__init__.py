"""Runs tasks on other engines: Dask, Ray, Celery, `concurrent.futures`, and third-party backends.

`base` defines the interface, `loading` finds a backend by its address, and `driver` transfers calls and
outcomes between a channel and a backend. See docs/internals/backends.md.
"""
