"""The notification channels, one per module. All implement ``engine.outputs.notify.channel``."""
