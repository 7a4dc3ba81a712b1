"""The command `isthmus-graph`."""
