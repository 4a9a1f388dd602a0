"""Why discovery postpones a process that has no manager and no port. No I/O."""

MIN_WORKER_AGE_MS = 60_000
SHORT_LIVED = "It calls a data store, but has not run long enough to count as a service."
