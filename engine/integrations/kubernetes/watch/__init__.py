"""A current copy of a cluster's objects, kept by watches. Start reading at ``namespace.py``."""
