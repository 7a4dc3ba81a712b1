"""Types that `shop` imports."""

import enum
from dataclasses import dataclass
from decimal import Decimal


class Currency(enum.Enum):
    EUR = "EUR"
    US_DOLLAR = "USD"


@dataclass(frozen=True)
class Money:
    amount: Decimal
    currency: Currency = Currency.EUR
