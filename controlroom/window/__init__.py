"""The 3D window, which shows the fleet, the agents and all consensus messages, live or replayed."""
