"""Paths and URLs as one process sees them. `isthmus._services.places` decides whose view counts."""
