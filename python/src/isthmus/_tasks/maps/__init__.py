"""`Client.map`: many calls in few tasks."""
