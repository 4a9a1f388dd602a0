"""Comparison of responders under identical faults, seeds and load, with a report.

``series`` executes the runs and ``kept_runs`` stores them, so a series can be interrupted and
resumed. ``figures``, ``prevention`` and ``resilience`` evaluate them with the statistics in
``survival``. ``report`` produces the content, and ``page`` renders the documents.
"""
