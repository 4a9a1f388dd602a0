"""What a system consists of, as its configuration states it."""

from engine._compat.import_hook import offering

# The fleet's manifest was released under this package's name.
__getattr__ = offering("engine.consensus.cluster.fleet_manifest")
