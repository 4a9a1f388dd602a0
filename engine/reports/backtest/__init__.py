"""The backtest: what the swarm would have detected, diagnosed and proposed in past metrics.

The steps are: plan the Prometheus queries, run them with rate limiting, parse the responses, run
detection and diagnosis, derive the proposed fixes, compare the detections with real alerts and
pages, and write the report and a settings file. Users can supply pages and releases as CSV or JSON.
"""
