"""The client's part of the option `cache`. The executor's part is `isthmus_bridge.tasks.cached`."""
