"""Parsers and rules for services under systemd or supervisord, and for plain processes. No I/O."""
