"""Units that systemd manages."""
