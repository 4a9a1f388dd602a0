"""PM2's answers to a walk."""

from collections.abc import Mapping

from msgspec.structs import replace

from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.platforms import WalkPlatform


class Pm2Walk(WalkPlatform):
    """Names the user of an application. Its output is in log files, which the walk reads itself."""

    @classmethod
    def describe(cls, service: WalkedService, resource: Mapping[str, str]) -> WalkedService:
        is_own = resource.get("type") == "pm2"
        return replace(service, user=resource.get("user", "")) if is_own else service


WALK = Pm2Walk
