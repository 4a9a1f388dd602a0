"""The back office of a mail-order company."""
