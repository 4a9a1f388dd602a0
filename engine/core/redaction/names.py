"""Decides from the name and the look of a setting whether its value may be a secret. No I/O."""

import re

MASK = "<secret>"
MIN_SECRET_CHARS = 6
MAX_UNKNOWN_WORD = 8
"""A longer word is masked if the variable's name does not show what it is."""
MIN_RANDOM_LENGTH = 10


def _word_set(words: str) -> frozenset[str]:
    return frozenset(words.split())


_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_SECRET_PART = re.compile(
    r"passw|phrase|kennwort|passcode|secret|token|credential|authoriz|masterauth|apikey|privkey"
    r"|basicauth"
)
_SECRET_WORD = re.compile(
    r"\w*(?:pass|pwd|key|salt)s?|\w{0,4}pw|psk|auth|pin|pepper|cookie|sig|signature|hmac|jwt|bearer"
    r"|creds?|otp|totp|nonce|seed|private|licen[cs]e|webhook|community|identified|sessionid"
)
SECRET_HINT = re.compile(
    r"(?i)pass|phrase|kennwort|secret|token|cred|auth|key|pw|salt|psk|pin|pepper|cookie|sig|hmac|jwt|bearer|otp"
    r"|nonce|seed|private|licen|webhook|community|identified|sessionid"
)
"""A quick test that every secret name passes."""
_DIRECTIVES = re.compile(
    r"(?:proxy|fastcgi|uwsgi|scgi|grpc|memcached)_?pass(?:_?(?:reverse|match|header))?|\w*bypass"
    r"|\w+_cache_key|keys_zone|loadcredential|private_?(?:tmp|devices|network|users)|(?:old)?pwd_dir"
)
"""Names of servers' settings that contain a secret word but hold no secret."""
_QUANTITY_WORDS = _word_set(
    "ttl timeout size length len max min limit count age lifetime expiry expire expires "
    "expiration seconds minutes hours days ms interval rounds port retries"
)
_LOCATION_WORDS = frozenset(["file", "path", "dir", "directory", "key"])
_HARMLESS_WORDS = _QUANTITY_WORDS | _word_set(
    "host hosts hostname addr address bind listen url uri endpoint server upstream backend domain "
    "origin origins workers threads concurrency level mode env environment name database db "
    "schema user username version release revision tag image region zone tz timezone lang locale "
    "lc path dir directory file home root module class driver engine adapter format queue bucket "
    "prefix feature flag enabled debug opts options shell term type"
)
_HARMLESS_PREFIXES = _QUANTITY_WORDS | {"feature", "flag", "lc"}
_BUILD_WORDS = frozenset(
    {"image", "sha", "commit", "build", "digest", "checksum", "hash", "ref", "id", "program"}
)
_OBJECT_WORDS = frozenset({
    "after", "alias", "app", "before", "branch", "cache", "chart", "cluster", "dbname", "description",
    "group", "identifier", "index", "instance", "model", "namespace", "network", "profile",
    "project", "queues", "requires", "service", "table", "theme", "topic", "volume", "wants",
})  # fmt: skip
_IDENTIFIER_WORDS = (_HARMLESS_WORDS | _OBJECT_WORDS) - {"opts", "options", "environment"}
_CHOICE_WORDS = _OBJECT_WORDS | {
    "channel", "connection", "mailer", "method", "policy", "protocol", "provider", "stage",
    "storage", "store", "strategy", "transport",
}  # fmt: skip
"""The last words of the variables that select something by a keyword, such as ``MAIL_PROVIDER``."""
_KEYWORD = re.compile(r"[a-z]+(?:[_-][a-z]+)*")
_STRUCTURED = re.compile(r"^(?:-|[.~]*/|[\[{]|\W*$|\$[{(A-Z])|://|@|=[^=]|[a-z\d]\.[a-z]|\d\.\d")
"""The signs of options, paths, addresses, modules and references, in which only a part can be secret."""
_JOINED_NAME = re.compile(r"(?:HOST|DATABASE|DBNAME|USER|MODE|LEVEL|LIMIT|TIMEOUT|BYTES)$")
"""The harmless ending of a name without separators, such as ``PGHOST``."""
_TOPIC_WORDS = frozenset({"cookie", "private", "license", "licence", "seed", "signature", "keys"})
"""Secret words that more often name a feature than hold a credential."""
_REFERENCE = re.compile(r"(?:Bearer |Basic )?\$(?:[a-z_]+|[A-Z_]+|\{\w+\})")
_LOGIN = re.compile(r"[\w.-]+(?:/[^\s@/]+@[\w.:/-]+)|(?:admin|root|user)\w*:\S+|(?:.* )?-a \S.*")
"""A user with a password, as Oracle's clients, basic authentication and redis-cli take them."""
_SWITCH = re.compile(r"(?i)|true|false|yes|no|on|off|none|null|nil|enabled|disabled|[01]|\$\{\w+\}")
_QUANTITY = re.compile(r"(?i)-?\d{1,7}(?:\.\d{1,4}){0,3} ?(?:[kmgt]i?b?|[mun]?s|min|[hdw%])?")
_PATH = re.compile(r"(?:/[a-z0-9_.@*-]{1,64}){2,}/?")
_ADDRESS = re.compile(
    r"[a-z][a-z0-9+]{1,20}://\S+|(?:[a-z0-9-]{1,63}\.)+(?:[a-z]{2,12}|\d{1,3})(?::\d{1,5})?"
    r"|[a-z][a-z0-9-]{0,62}:\d{2,5}"
)
_SECRET_FILE = re.compile(
    r"(?i)(?:^|/)(?:[^/]*(?:secret|passw|credential|token|userlist|pgpass|netrc|shadow|htdigest)[^/]*"
    r"|[^/]*\.(?:key|pem|acl|keytab|cookie)|id_\w+|secrets/.*)$"
)
_CLASS_CHANGE = re.compile(r"(?=[a-z][A-Z\d]|[A-Z]\d|\d[A-Za-z]|[A-Z]{2}[a-z])")
_READABLE = re.compile(r"[A-Z]?(?=[a-z]{0,3}[aeiouy])[a-z]{4,}")


def is_secret_name(name: str) -> bool:
    """Check whether ``name``, such as ``DB_PASSWORD`` or ``apiKey``, usually holds a secret."""
    if "." in name:  # A proxy's label contains the name that a user gave to a router or a service.
        name = re.sub(r"\.(?:routers|services|middlewares)\.[\w-]+(?=\.)", "", name)
    lower = name.lower()
    if not SECRET_HINT.search(lower) or _DIRECTIVES.fullmatch(lower):
        return False
    return bool(_SECRET_PART.search(lower)) or any(map(_SECRET_WORD.fullmatch, _words(name)))


def is_secret_file(path: str) -> bool:
    """Check whether the name of a file suggests that all of its values are secrets."""
    return bool(_SECRET_FILE.search(path))


def is_harmless_under_secret_name(name: str, value: str) -> bool:
    """Check whether ``value`` is only a switch, or a quantity or a file that ``name`` announces."""
    last = "".join(_words(name)[-1:])
    return bool(
        _SWITCH.fullmatch(value)
        or (last in _QUANTITY_WORDS and _QUANTITY.fullmatch(value))
        or (last in _LOCATION_WORDS and _PATH.fullmatch(value))
    )


def holds_credential(name: str, value: str) -> bool:
    """Check whether a setting is itself a credential, unlike ``AUTH_BACKEND`` or ``--password-file``."""
    words = [it for it in _words(name) if it not in {"base", "hash", "value", "b"}]
    last = "".join(words[-1:])
    if last in _TOPIC_WORDS or not (is_secret_name(name) and is_secret_name(last)):
        return False
    is_switch = _SWITCH.fullmatch(value.partition(" ")[0].strip("\"'"))
    return not (is_switch or _PATH.fullmatch(value) or _REFERENCE.fullmatch(value))


def announces_identifier(name: str, *, has_colon: bool = False) -> bool:
    """Check whether the value of ``name`` is the name of something, such as a host, a bucket or a build.

    With a colon, the value of a name such as ``ADMIN_USER`` may also contain the password.
    """
    words = _words(name)
    if _BUILD_WORDS.intersection(words[-1:]) or "checksum" in words:
        return True
    return not has_colon and bool(_IDENTIFIER_WORDS.intersection(words[-1:]))


def is_login(value: str) -> bool:
    """Check whether the value of a variable is a user with a password."""
    return (
        bool(_LOGIN.fullmatch(value)) and not _ADDRESS.fullmatch(value) and "@sha256:" not in value
    )


def may_show_variable(name: str, value: str) -> bool:
    """Check whether a diff may show the value of a variable, apart from credentials inside it."""
    if is_secret_name(name):
        return is_harmless_under_secret_name(name, value)
    if any(it.fullmatch(value) for it in (_SWITCH, _QUANTITY, _PATH, _ADDRESS)):
        return True
    if _LOGIN.fullmatch(value):
        return False
    if announces_value(name, value):
        return True
    is_word = value.isalpha() and (value.islower() or value.isupper())
    return is_word and len(value) <= MAX_UNKNOWN_WORD and not is_secret_name(value)


def announces_value(name: str, value: str) -> bool:
    """Check whether the name of a variable shows what its value is, as ``LOG_LEVEL`` does."""
    # The first word of a name such as DB_PHRASE does not show what the value is.
    words = _words(name)
    if _HARMLESS_WORDS.intersection(words[-1:]) or _HARMLESS_PREFIXES.intersection(words):
        return True
    if is_secret_name(value):
        return False
    if _JOINED_NAME.search(name) and re.fullmatch(r"[\w-]+", value):
        return True
    return bool(_CHOICE_WORDS.intersection(words[-1:]) and _KEYWORD.fullmatch(value))


def may_be_passphrase(name: str, value: str) -> bool:
    """Check whether a diff masks a variable whose whole value could be one password."""
    return not _STRUCTURED.search(value) and not may_show_variable(name, value)


def looks_random(word: str) -> bool:
    """Check whether a run of letters and digits looks generated, unlike ``MaxRequestWorkers``."""
    if len(word) < MIN_RANDOM_LENGTH:
        return False
    readable = sum(map(len, _READABLE.findall(word)))
    return len(_CLASS_CHANGE.findall(word)) >= 3 and readable < 0.6 * len(word)


def _words(name: str) -> list[str]:
    return [it.lower() for it in _WORD.findall(name)]
