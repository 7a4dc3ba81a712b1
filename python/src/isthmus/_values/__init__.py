"""Encodes a call with its options, and decodes its outcome. No IO."""
