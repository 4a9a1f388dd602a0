"""PHP's FastCGI process manager."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(title="PHP-FPM", role=Role.SERVER, programs=r"php[\d.]*-fpm[\d.]*")
