"""Streaming statistics for anomaly detection and for forecasting resource exhaustion. No I/O.

Each method takes one sample at a time, at constant cost per sample. The same code evaluates a live
fleet and a recording. ``docs/design/detection.md`` explains the choice of methods.
"""
