"""Counting of calls between services, from the spans and metrics of a user's fleet."""
