"""Turns calls into tasks, alone or as a map, brings their code along, and waits for them."""
