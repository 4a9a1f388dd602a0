"""The map of a system, and how it is built (``docs/how-to/map.md``). Start reading at ``model.py``."""

from engine._compat.import_hook import offering

# The fleet's manifest was released under this package's name.
__getattr__ = offering("engine.consensus.cluster.fleet_manifest")
