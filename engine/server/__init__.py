"""The engine's server process: follows the ledger, serves UI clients and relays operator commands."""

from engine._compat.import_hook import offering

__getattr__ = offering("engine.server.engine")
