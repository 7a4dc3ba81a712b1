"""What runs only inside `isthmus-executor`: its loop, its guests, and the objects that Swift holds."""
