"""Discovers the demo shop's services, and writes the settings with which they are monitored and fixed."""

from chaos.fleet.parameter_files import ShopParameterFiles
from chaos.fleet.release_directories import release_link
from chaos.fleet.supervisor_socket import supervisor_socket
from engine.config.loader import demo_settings_file
from engine.config.services import toml
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths
from engine.integrations.supervisord import find
from engine.observe.fleet.manifest import Endpoints, read_manifest

CONFINED = """\
# The demo reads nothing on this machine but the shop.
[changes]
discover = false

[checks]
host = false
map = false
"""


async def write_shop_settings(
    paths: DataPaths, endpoints: Endpoints, parameters: ShopParameterFiles
) -> None:
    """Ask the shop's service manager, and no other, for its programs, and write their settings.

    Raises:
        Malformed: The service manager does not respond.
    """
    found = await find.discover(str(supervisor_socket(paths.fleet)))
    if not found.services:
        raise Malformed(f"the shop's services were not found: {found.summary}")
    tables = [f"fleet = {toml(str(paths.manifest))}\n", CONFINED]
    # The general checks cannot enlarge a cache, so the shop reports on Redis itself.
    services = read_manifest(paths.manifest).service
    caches = [it.name for it in services if it.kind == "redis"]
    tables += [f"[checks.datastore.{toml(it)}]\nenabled = false\n" for it in caches]
    databases = [it.name for it in services if it.kind == "postgres"]
    tables += [f"[checks.datastore.{toml(it)}]\nend_sessions = true\n" for it in databases]
    urls = [(name, at.health) for name, at in endpoints.services.items() if at.health]
    tables.append("[health]\n" + "".join(f"{toml(name)} = {toml(url)}\n" for name, url in urls))
    for name, at in endpoints.services.items():
        tables.append(f"[[log]]\nservice = {toml(name)}\npath = {toml(at.log)}\n")
    for it in found.services:
        resource = {
            **it.resource,
            "release_link": str(release_link(paths.fleet, it.name)),
            "dial": parameters.definitions(it.name),
        }
        lines = "".join(f"{key} = {toml(value)}\n" for key, value in resource.items())
        tables.append(f"[resources.{toml(it.name)}]\n{lines}")
    replace_file(demo_settings_file(paths), "\n".join(tables))
