"""Reads and sets the extended attributes of a file, which include its ACL and its SELinux label."""

import errno
import os
import sys
from collections.abc import Mapping

from engine.observe.host.readings import reading

SELINUX_LABEL = "security.selinux"
CAPABILITIES = "security.capability"
_COMPUTED = ("security.ima", "security.evm")
"""The kernel derives these from the content and the inode."""


@reading("file.attributes")
def read_attributes(file: int | str) -> dict[str, str]:
    """Return the attributes of a file, in hexadecimal."""
    try:
        names = sorted(os.listxattr(file)) if sys.platform == "linux" else []
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return {}
    return {it: os.getxattr(file, it).hex() for it in names if it not in _COMPUTED}


def set_attributes(descriptor: int, wanted: Mapping[str, str]) -> None:
    """Give an open file exactly these attributes. An ACL that it has inherited is removed."""
    found = read_attributes(descriptor)
    for name in found.keys() - wanted.keys():
        if name.startswith(("user.", "system.posix_acl")):
            os.removexattr(descriptor, name)
    for name, value in wanted.items():
        if found.get(name) != value:
            os.setxattr(descriptor, name, bytes.fromhex(value))
