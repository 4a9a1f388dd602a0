"""The engine's server process: follows the log, serves UI clients and relays operator commands."""

from engine.former_names import offering

__getattr__ = offering("engine.service.engine")
