"""The client of the distributed cache; see docs/internals/cache.md."""
