"""The I/O code that connects to PgBouncer and reads its state."""
