"""Pools of actors that serve many callers, beside bare processes and mosec."""
