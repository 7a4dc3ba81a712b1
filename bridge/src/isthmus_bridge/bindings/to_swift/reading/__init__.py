"""Reads a package as a type checker sees it, with its stubs, overloads and re-exports."""
