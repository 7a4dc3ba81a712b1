"""The protocol: the encoding of frames and records, and the state machine of a session. No IO."""
