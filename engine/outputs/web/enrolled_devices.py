"""The web server's view of the enrolled devices, read from the verified epoch configurations."""

import structlog

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.genesis import read as read_genesis
from engine.consensus.ledger.epoch_file import read_epoch_configs
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Verifier
from engine.core.types import AuthorId
from engine.outputs.web.exchange import Session

log = structlog.get_logger()


class EnrolledDevices:
    """Reader of the newest epoch configuration. The file is read again only after it has changed."""

    def __init__(self, paths: DataPaths, verifier: Verifier) -> None:
        self._paths = paths
        self._verifier = verifier
        self._version: tuple[int, int, int] | None = None
        self._config: Genesis | None = None

    def config(self) -> Genesis | None:
        """Return the newest epoch configuration, or None if there is no valid one after the genesis."""
        try:
            found = self._paths.epoch_configs.stat()
        except OSError:
            return None
        version = (found.st_ino, found.st_mtime_ns, found.st_size)
        if version != self._version:
            self._version, self._config = version, None
            try:
                genesis = read_genesis(self._paths.genesis)
                self._config = read_epoch_configs(
                    self._paths.epoch_configs, genesis, self._verifier
                )[-1]
            except Malformed as error:
                log.warning("devices_not_readable", why=str(error))
        return self._config

    def session_for(self, name: str) -> Session | None:
        """Return a new session for the device ``name``, or None if no such device is enrolled."""
        config, device = self.config(), AuthorId(name)
        if config is None or device not in (amendments := amendments_of(config)).devices:
            return None
        return Session(amendments.operator_of(device), name, amendments.devices[device].hex())

    def accepts(self, session: Session) -> bool:
        """Check that ``session`` does not belong to a device that was revoked or enrolled again."""
        if not session.device:
            return True
        current = self.session_for(session.device)
        return current is not None and current.public_key == session.public_key
