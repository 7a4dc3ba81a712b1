"""What all backends share, and the one for `concurrent.futures`. Dask, Ray and Celery are in `engines`.

`base` defines the interface, `loading` finds a backend by its address, and `driver` transfers calls and
outcomes between a channel and a backend. See docs/internals/backends.md.
"""
