"""Readers of the files, logs and processes of jobs and workers."""
