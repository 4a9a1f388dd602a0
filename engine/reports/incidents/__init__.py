"""Incidents as people see them: live views, postmortems, explanations and runbooks."""
