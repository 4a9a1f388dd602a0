"""The map of a system, and how it is built (``docs/how-to/map.md``). Start reading at ``model.py``."""
