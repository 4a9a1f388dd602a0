"""Reads the configuration of reverse proxies into one model. Start reading at ``model.py``."""
