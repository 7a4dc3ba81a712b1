"""A package, so that an engine ends when its runner goes on to other tests."""
