"""The names of MySQL and MariaDB in images, packages and units."""

from engine.observe.platforms.discovered import StoreNames

STORE_NAMES = StoreNames(("mysql", "mysqld", "mariadb", "mariadbd"), "datastore")
