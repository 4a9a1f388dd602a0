"""The ledger: the ordered, hash-chained log of all operations, and its offline verifier."""
