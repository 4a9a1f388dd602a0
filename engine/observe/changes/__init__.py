"""The change log: what changed in each service, when, by whom, and with what effect."""
