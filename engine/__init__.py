"""The Incident Commander engine: detection, consensus, state machine, ledger and remediation."""

from engine.former_names import install

VERSION = "0.1.0"

install()
