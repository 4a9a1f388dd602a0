"""The intake of commands and proposals from operators and API clients."""
