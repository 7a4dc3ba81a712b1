"""What durable state costs, and how fast a cluster recovers."""
