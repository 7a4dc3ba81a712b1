"""What a client sends beside calls: values, and questions to the scheduler."""
