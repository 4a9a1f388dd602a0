"""Search over the user's runbooks, past incidents and recurring patterns.

``engine.reports.incidents.runbooks.keyword_search`` is the entry point. It indexes Markdown files and the ledger's incidents
in one SQLite file and searches them by keyword. Semantic search uses a local embedding model or the
LLM worker. The agents never use this package; their memory of incidents is in the state machine
(``engine.agents.diagnosis.similar_incidents``).
"""
