"""The probes of other hosts."""
