"""Options, clients and output that several commands share."""
