"""Types, encoding, signatures, statistics and process handling that every other package uses."""
