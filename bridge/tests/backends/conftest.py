"""Sets the variables of Ray before a test imports it. The fixtures are in the folder above."""

import backend_engines  # noqa: F401
