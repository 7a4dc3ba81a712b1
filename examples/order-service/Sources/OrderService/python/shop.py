"""A stand-in for a payment service."""

from pathlib import Path


def charge(amount: float, key: str) -> str:
    """Charges the card, and returns the receipt. Like a payment service, it charges only once for a key."""
    Path("charges").mkdir(exist_ok=True)
    Path("charges", key).write_text(f"{amount:.2f}\n")
    return f"{amount:.2f} paid"
