"""The protocol without IO. A request is a generator of the steps in `steps.py`."""
