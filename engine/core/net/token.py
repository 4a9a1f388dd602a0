"""The root bearer token for UI clients: 256 random bits in a file that only its owner can read."""

import os
import secrets
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import own_exchange, read_secret

TOKEN_BYTES = 32


def load_or_create_token(path: Path) -> str:
    """Return the token in the file ``path``, creating the file if it does not exist.

    Raises:
        Malformed: The file is readable by other users or contains no token.
    """
    if own_exchange() is not None or path.exists():
        return read_token(path)
    token = secrets.token_urlsafe(TOKEN_BYTES)
    scratch = path.with_name(f"{path.name}.{secrets.token_hex(4)}")
    replace_file(scratch, token + "\n", mode=PRIVATE)
    try:
        # Linking is atomic, so if several processes race, one wins and the others read its token.
        os.link(scratch, path)
    except FileExistsError:
        return read_token(path)
    finally:
        scratch.unlink()
    return token


def read_token(path: Path, *, is_ours: bool = True) -> str:
    """Read a bearer token from an existing file.

    ``is_ours`` means that this program generated the token, which must then have at least
    ``TOKEN_BYTES`` characters.

    Raises:
        Malformed: The file is missing, is readable by other users or contains no token.
    """
    why_not = "the file must contain a token and nothing else"
    if is_ours:
        why_not = (
            f"the file has no valid token of at least {TOKEN_BYTES} characters. Remove it and "
            "restart the engine."
        )
    try:
        data, is_exposed = read_secret(path)
        token = data.decode("ascii").strip()
    except OSError as error:
        raise Malformed(f"{path}: cannot read the token: {error.strerror}") from None
    except UnicodeDecodeError:
        raise Malformed(f"{path}: {why_not}") from None
    if is_exposed:
        raise Malformed(f"{path}: other users can read this token. Run: chmod 600 {path}")
    if len(token) < (TOKEN_BYTES if is_ours else 1) or not token.isprintable() or " " in token:
        raise Malformed(f"{path}: {why_not}")
    return token
