"""The main function of a confined worker, which ``confined.py`` starts as root in a new interpreter.

The worker imports its functions, gives up everything but its two pipes, and only then reads a request.
"""

import importlib
import os
import resource
import signal
import struct
import sys
from collections.abc import Callable, Sequence
from typing import Any, get_type_hints

import msgspec

from engine.observe.host import sandbox_init

NOBODY = 65_534
MAX_MEMORY_BYTES = 256 << 20
"""The limit of the address space. An idle worker needs about 30 MiB."""
HEADER = struct.Struct("!BI")
"""The number of a function, and the length of its argument or its result in MessagePack."""
READY = b"ready"
"""The first reply of a worker that is confined. Any other is the reason why it cannot be."""
_ALLOWED_CALLS = {
    # read, write, brk, mmap, munmap, mremap, madvise, futex, clock_gettime, rt_sigreturn, exit_group
    "x86_64": (0, 1, 12, 9, 11, 25, 28, 202, 228, 15, 231),
    "aarch64": (63, 64, 214, 222, 215, 216, 233, 98, 113, 139, 94),
}


def serve(names: Sequence[str]) -> None:
    """Answer calls of the functions in ``names``, each ``module:function``, until the input ends."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # A terminal sends it to the parent too.
    try:
        handlers = [_handler(it) for it in names]
        _confine()
    except Exception as error:
        _reply(0, str(getattr(error, "strerror", None) or repr(error)).encode(errors="replace"))
        return
    _reply(0, READY)
    while header := sys.stdin.buffer.read(HEADER.size):
        number, size = HEADER.unpack(header)
        _reply(number, handlers[number](sys.stdin.buffer.read(size)))


def _handler(name: str) -> Callable[[bytes], bytes]:
    module, _, attribute = name.partition(":")
    function: Callable[[Any], object] = getattr(importlib.import_module(module), attribute)
    argument_type = next(iter(get_type_hints(function).values()))
    decode = msgspec.msgpack.Decoder(argument_type).decode
    return lambda request: msgspec.msgpack.encode(function(decode(request)))


def _confine() -> None:
    if not sandbox_init.is_supported_cpu():
        raise OSError(0, "this CPU architecture is not supported")
    resource.setrlimit(resource.RLIMIT_AS, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    sandbox_init.drop_privileges((NOBODY, NOBODY, ()), ())
    sandbox_init.forbid_tracing()
    sandbox_init.exit_with_parent()  # A change of the user clears this setting.
    sandbox_init.allow_only(_ALLOWED_CALLS[os.uname().machine])


def _reply(number: int, body: bytes) -> None:
    sys.stdout.buffer.write(HEADER.pack(number, len(body)) + body)
    sys.stdout.buffer.flush()
