"""Stacks and breakpoints of running tasks; see docs/internals/debugging.md."""
