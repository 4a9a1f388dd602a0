"""Counts the plain HTTP requests that services receive, from copies of their first packets. No I/O."""
