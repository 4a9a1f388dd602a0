"""The answers to the diagnostic queries of ``engine.stream.queries``, as lines of text.

``stored`` reads the files next to a ledger. The other modules only summarize and format.
"""
