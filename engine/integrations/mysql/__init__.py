"""The MySQL and MariaDB databases."""

from engine.core.integrations import Integration, Role

INTEGRATION = Integration(
    title="MySQL", role=Role.STORE, programs=r"mysqld|mariadbd", ports=(3306,)
)
