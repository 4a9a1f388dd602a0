"""The engine: senses, council, consensus, hands, ledger and stream of Incident Commander."""

from engine.former_names import install

VERSION = "0.1.0"

install()
