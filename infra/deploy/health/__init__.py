"""The health checks of a deployed environment, each of which reports its evidence."""
