"""The Incident Commander engine: detection, consensus, state machine, ledger and remediation."""

from engine._compat.import_hook import install

VERSION = "0.6.0"

install()
