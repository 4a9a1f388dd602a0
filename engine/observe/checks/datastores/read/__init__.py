"""The I/O code that finds data stores, connects to them and reads their state."""
