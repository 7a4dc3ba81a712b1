"""A backend for joblib, and with it for scikit-learn."""
