"""The web interface: overview, incident, service and history pages, rendered on the server."""
