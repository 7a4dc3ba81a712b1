"""Drivers: tasks in which an engine's own client code runs. docs/internals/drivers.md has the design."""
