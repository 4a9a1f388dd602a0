"""Readers of the tables, the log and the mail of cron."""
