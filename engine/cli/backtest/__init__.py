"""The ``backtest`` command."""
