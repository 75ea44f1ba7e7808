"""The examples of the manual: how a page marks them, and how they run. `scripts/examples.py` is the command."""
