"""What the SwiftPM plugin runs: it writes Swift for a folder, in a Python that may lack its packages."""
