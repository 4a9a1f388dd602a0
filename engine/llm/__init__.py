"""The LLM worker: a process whose only job is to call language models (``docs/how-to/llm.md``).

It is the only process that holds the LLM credentials. It has no signing key that the state machine
accepts, so an LLM cannot take any action.
"""
