"""The notification channels, one per module. All implement ``engine.notify.channel``."""
