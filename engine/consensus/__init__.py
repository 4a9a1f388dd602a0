"""Byzantine-fault-tolerant consensus (PBFT): a core without I/O, and the runtime that drives it."""
