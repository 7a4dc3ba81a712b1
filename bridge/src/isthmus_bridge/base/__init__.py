"""What all layers may use: limits, the base exception, and facts about the machine and its libraries."""
