"""The services that run the direct checks of one machine."""
