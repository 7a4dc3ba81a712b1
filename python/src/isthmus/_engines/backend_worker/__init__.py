"""A worker that passes its tasks to another engine: `python -m isthmus.backend_worker`."""
