"""The time coverage of a backtest's data sources. No I/O."""

import msgspec


class SourceCoverage(msgspec.Struct, frozen=True):
    """How far back the data of one source goes."""

    source: str
    from_s: float | None
    """Time of the oldest data, or None if the source has none in the backtest's range."""
    note: str = ""
    """A description of what could not be read."""
