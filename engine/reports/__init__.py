"""What people read about incidents: live views, postmortems, answers and backtests."""
