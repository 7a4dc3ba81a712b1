"""Writes Swift from the type hints of a Python module. docs/reference/bindings.md has the rules."""
