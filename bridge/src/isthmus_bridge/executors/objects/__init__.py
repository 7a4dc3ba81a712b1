"""The Python side of the handles that Swift programs have of objects (docs/internals/python-objects.md)."""
