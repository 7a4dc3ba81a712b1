"""The threads of a client, and which of them sends and receives."""
