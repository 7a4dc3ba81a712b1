"""The client's link to a scheduler: sending and receiving frames, and recovery after a lost connection."""
