"""Comparison of repair strategies ("responders") under identical faults, seeds and load.

``series`` executes the drill runs and ``run_store`` stores them, so a comparison can be interrupted
and resumed. ``figures``, ``prevention`` and ``resilience`` evaluate them with the statistics in
``survival``. ``report`` produces the report's content, and ``page`` renders it.
"""
