"""Signatures of `submit`, `map` and similar methods for type checkers and editors."""
