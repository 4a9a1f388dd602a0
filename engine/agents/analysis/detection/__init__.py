"""Anomaly detection: finds the failing services from metrics, traces and logs. No I/O.

Metrics (``multivariate``), requests (``requests``) and logs (``log_surges``) each give a score: the
log-likelihood ratio, in nats, of "failing" against the baseline, summed over time. ``incidents``
groups related anomalies. Statistics for single series are in ``engine.core.stats``, and root cause
analysis is in ``engine.agents.analysis.diagnosis``.
"""
