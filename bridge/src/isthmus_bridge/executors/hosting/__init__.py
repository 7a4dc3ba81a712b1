"""Runs the guests of a host: many tasks at once, or the calls of an actor. See `runtime.guests`."""
