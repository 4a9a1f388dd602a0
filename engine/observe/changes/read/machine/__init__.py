"""The readers of a machine's mounts, firewall rules, system files and permissions."""
