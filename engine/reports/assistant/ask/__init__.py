"""The ``ask`` command: answers questions about the fleet from the ledger, citing evidence.

The built-in answer comes first and needs no LLM. If an LLM is configured, ``engine.llm`` then
has it write a better one. See ``docs/how-to/llm.md``.
"""
