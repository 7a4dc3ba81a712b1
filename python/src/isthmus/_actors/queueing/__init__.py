"""The queue in which the calls of a pool wait for an actor; see docs/internals/pools.md."""
