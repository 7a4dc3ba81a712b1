"""`isthmus doctor`: `connecting` and `asking` gather facts, `judging` and `ports` find what is wrong."""
