"""The I/O code that reads process states and stack traces for a snapshot of evidence."""
