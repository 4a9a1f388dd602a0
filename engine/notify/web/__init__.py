"""A lightweight mobile web page for each notification. A personal link also allows responding."""
