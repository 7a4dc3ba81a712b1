"""What the Python tests share. Executors import some of its modules, so this file imports nothing."""
