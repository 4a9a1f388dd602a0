"""The ``[deploy]`` settings, which only the ``deploy`` command reads. No I/O."""

import re
from typing import Annotated

import msgspec

Names = Annotated[tuple[str, ...], msgspec.Meta(max_length=32)]
_EMAIL = re.compile(r"([^@\s]{1,64}@[\w-]{1,63}(\.[\w-]{1,63}){1,8})?")
_VPC = re.compile(r"(vpc-[0-9a-f]{8,17})?")
_SUBNET = re.compile(r"subnet-[0-9a-f]{8,17}")


class DeployConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How these settings are deployed to AWS."""

    email: str = ""
    """The address that SNS sends pages and alarms to."""
    vpc: str = ""
    """The id of an existing VPC. By default, the deployment creates one."""
    subnets: Names = ()
    """Subnets of that VPC, one for each zone. By default, private ones are preferred."""
    open_databases: Names = ()
    """The databases and caches whose security group may get a rule that admits the deployment."""
    read_only: bool | None = None
    """Whether the roles get no rights for fixes. The default is true if every mode is ``observe``."""

    def __post_init__(self) -> None:
        """Validate the address and the ids."""
        for name, value, pattern, example in (
            ("email", self.email, _EMAIL, "oncall@example.com"),
            ("vpc", self.vpc, _VPC, "vpc-0a1b2c3d"),
            *(("subnets", it, _SUBNET, "subnet-0a1b2c3d") for it in self.subnets),
        ):
            if not pattern.fullmatch(value):
                raise ValueError(f"{name}: {value[:80]!r} is invalid. Write it like {example}")
        if (self.subnets or self.open_databases) and not self.vpc:
            raise ValueError("subnets and open_databases need an existing VPC. Set vpc too")
