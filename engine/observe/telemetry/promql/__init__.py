"""The reading of a Prometheus server that live monitoring and the backtest share."""
