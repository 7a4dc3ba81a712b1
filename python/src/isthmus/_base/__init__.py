"""What all parts of the client may use: limits, locks, interrupts, and checks of the calling program."""
