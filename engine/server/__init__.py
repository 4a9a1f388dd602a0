"""The engine's server process: follows the ledger, serves UI clients and relays operator commands."""
