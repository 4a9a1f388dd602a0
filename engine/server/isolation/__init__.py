"""The separate users of agents and web server in an installation by root."""
