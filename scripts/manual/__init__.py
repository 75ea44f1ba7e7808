"""How a page of the manual marks its examples, and how they run. `scripts/examples.py` is the command."""
