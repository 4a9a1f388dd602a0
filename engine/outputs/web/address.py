"""The file in which the web server publishes its address for commands on the same machine."""

from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths

MAX_FILE_BYTES = 8_192


class WebAddress(msgspec.Struct, frozen=True):
    """The base URLs of an instance's web interface. Each ends with a slash, or is empty."""

    local: str = ""
    """The URL on the engine's machine."""
    public: str = ""
    """The setting ``public_url``."""
    problem: str = ""
    """Why the server cannot listen. Empty if it can."""
    port: int = 0
    """The port on which the server last listened."""


def web_directory(paths: DataPaths) -> Path:
    """Return the directory with the web interface's address, sessions and login tokens."""
    return paths.private / "web"


def read_web_address(paths: DataPaths) -> WebAddress:
    """Return what the web server last published, or empty values if it has never started."""
    try:
        data = read_bounded_bytes(
            web_directory(paths) / "address.json", MAX_FILE_BYTES, "delete it"
        )
        return msgspec.json.decode(data, type=WebAddress)
    except OSError, Malformed, msgspec.DecodeError:
        return WebAddress()


def write_web_address(paths: DataPaths, address: WebAddress) -> None:
    """Publish the web server's address.

    Raises:
        OSError: The data directory is not writable.
    """
    web_directory(paths).mkdir(mode=0o700, exist_ok=True)
    replace_file(web_directory(paths) / "address.json", msgspec.json.encode(address))


def web_address(paths: DataPaths) -> str:
    """Return the base URL to give to a browser, or "" if the web interface is not served."""
    address = read_web_address(paths)
    return address.local and (address.public or address.local)
