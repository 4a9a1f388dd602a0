"""Monitoring of background work: scheduled jobs, and the progress of workers."""
