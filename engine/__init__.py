"""The Incident Commander engine: detection, consensus, state machine, ledger and remediation."""

VERSION = "0.6.0"
