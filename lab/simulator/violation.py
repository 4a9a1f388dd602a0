"""The exception that the simulator raises for a violated invariant."""


class Violation(AssertionError):
    """A safety or liveness property was violated."""
