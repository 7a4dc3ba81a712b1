"""The forms in which data travels: the parts of neutral values, packed columns, and layouts of arrays."""
