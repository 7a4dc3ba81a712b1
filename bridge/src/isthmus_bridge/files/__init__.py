"""Paths and URLs as one process sees them. `isthmus._places` decides whose view counts."""
