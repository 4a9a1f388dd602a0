"""The incident summary, shared by notifications, postmortems, incident lists and ``ask``.

``engine.outputs.summary.builder`` builds the summary from the ledger and the engine's observations, and
``engine.outputs.summary.formatting`` formats it as text. All other code uses these two modules, so an incident
is described the same way everywhere.
"""
