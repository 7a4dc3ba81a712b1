"""Actors: objects that live in an executor of their own, and the handles through which they are called."""
