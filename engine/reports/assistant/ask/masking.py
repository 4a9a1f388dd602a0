"""Masking of log templates against prompt injection before they are sent to an LLM. No I/O.

A template has placeholders for variable parts, but an attacker who can make a service log the same
text repeatedly can put a whole sentence into one. Therefore only words from a fixed allowlist are
kept. None of them expresses an instruction, and service names are masked.
"""

import re
from collections.abc import Collection

MAX_WORDS = 24
MASK = "…"

_ALLOWED_TEXT = (
    # Words for failures.
    "abort aborted bad broken cannot canceled cancelled closed conflict corrupt could crash crashed deadlock "
    "denied died down duplicate empty error errors exceeded exception exhausted exited expired fail failed "
    "failing fails failure fatal full hang hung illegal incomplete insufficient invalid killed lost malformed "
    "mismatch missing never no none not null out over overflow panic refused rejected reset segmentation "
    "stale stuck terminated timeout timed too unable unauthorized unavailable unexpected unhandled unknown "
    "unreachable unresolved unsupported violation warning wrong "
    # Words for the things that fail.
    "access account address allocation answer argument attempt authentication authority backend body buffer "
    "cache call certificate channel checkpoint client clock cluster code column commit connect connecting "
    "connection connections constraint context cpu credentials data database deadline descriptor descriptors "
    "device disk dns entry event file files filesystem format gateway handle handler handshake header heap "
    "host hostname index input internal interval io job key latency leader lease length level license limit "
    "line lock log login lookup memory message method mount name network node object offset open output page "
    "parameter parse partition password path payload peer permission permissions pipe pool port process "
    "protocol proxy query queue quota rate read record redirect remote replica replication request requests "
    "resource resources response retries retry role row rows schema segment sequence server service session "
    "size slot slots socket space stack state status storage stream syntax system table task thread threads "
    "time tls token tokens topic transaction type upstream url user value version volume wait waiting watermark "
    "worker workers write "
    # Connecting words.
    "a after all an and are as at be been before between but by did does during enough expected few for from "
    "had has have in into is it left less limited many maximum max minimum min more most of off on one only "
    "or other per reached received remaining same since size than that the this to too total two until up "
    "used using was were when while with within without"
)
_ALLOWED_WORDS = frozenset(_ALLOWED_TEXT.split())
_PLACEHOLDER = re.compile(r"<(?:\*|[a-z]{2,8})>")
_TOKEN = re.compile(r"<(?:\*|[a-z]{2,8})>|[A-Za-z]+(?:'t)?")
_NAME = re.compile(r"[A-Za-z0-9][\w.:+@/-]{0,79}")
_LETTERS = re.compile(r"[A-Za-z]{4,}")
MAX_RELEASE_NAME_WORDS = 2
"""Maximum number of words in a release name. A name with more could be a sentence."""


def mask_template(template: str, services: Collection[str]) -> str:
    """Mask a log template so that it cannot carry a prompt injection to an LLM.

    Service names and words that are not on the allowlist are replaced with ``MASK``, one for each
    consecutive group.
    """
    found: list[str] = []
    for token in _TOKEN.findall(template):
        word = token if _PLACEHOLDER.fullmatch(token) else token.lower()
        is_known = word in _ALLOWED_WORDS and word not in services
        shown = word if is_known or _PLACEHOLDER.fullmatch(word) else MASK
        if shown != MASK or found[-1:] != [MASK]:
            found.append(shown)
    return " ".join(found[:MAX_WORDS])


def mask_release_name(text: str) -> str:
    """Return the release name ``text``, or ``MASK`` if it looks like a sentence (a prompt injection)."""
    is_name = _NAME.fullmatch(text) and len(_LETTERS.findall(text)) <= MAX_RELEASE_NAME_WORDS
    return text if is_name else MASK
