"""Incidents as people see them: live views, postmortems, questions, runbooks and the backtest."""
