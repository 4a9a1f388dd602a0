"""MySQL blocks a remote host after 100 connections without a login. No I/O."""

import re

from engine.integrations.mysql import INTEGRATION
from engine.observe.telemetry.host_blocking import HostBlocking

HOST_BLOCKING = HostBlocking(INTEGRATION.ports, re.compile(rb"(?s).\0\0\0\n\d+\.\d"))
