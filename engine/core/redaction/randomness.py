"""Recognises keys that have no label by their randomness. No I/O."""

import re
from itertools import pairwise
from string import hexdigits

from engine.core.redaction.names import MASK

MIN_RANDOM_LENGTH = 20
MIN_ROUTE_KEY_CHARS = 16
MIN_HEX_KEY_LENGTH = 32
MIN_WORD_SHARE = 0.6
"""Minimum share of word letters in an identifier. Random base64 has about a quarter."""
_RANDOM = re.compile(rf"[A-Za-z0-9+/_-]{{{MIN_RANDOM_LENGTH},}}={{0,2}}")
_WORD = re.compile(r"[A-Z]?(?=[a-z]{0,3}[aeiouy])[a-z]{3,}|[A-Z][aeiou][a-z]|Http")
MAX_NAME_SCORE = 0
"""The highest sum of ``_pair_score`` for a name. Fewer than 1 in 1,000 class names have more."""
_COMMON_PAIRS = (
    "a:bcdgilmnprstu b:al c:aehiklort d:aeio e:acdfglmnprstx f:eio g:er h:aeio i:abcdefglmnoprstvz "
    "k:e l:aeilotu m:aeiop n:acdegiost o:cdlmnoprstuw p:aeloprt q:u r:aeimorsty s:cehiopstu "
    "t:aehiorstuy u:blmnprst v:aei y:p z:e"
)
"""Each letter with its successors, for the 150 most frequent pairs in the names of Python libraries."""
_OCCASIONAL_PAIRS = (
    "a:fkvwxy b:ceijorsuy c:cdfmpsuxy d:bcdglmprstuy e:behioquvwy f:aflnrstuy g:aghilmnostu "
    "h:mrtuy i:x j:eos k:ailsu l:bdgpsvy m:blmsu n:fhklmnpruv o:abefgikvxy p:cdhisuy q:l "
    "r:cdfgklnpuv s:afgklmqwy t:cdflmpw u:acdefgio v:op w:aehinors x:ceiptx y:celmnstz z:ao"
)
"""The same for the next 180 pairs."""
_LETTER_SCORES = {
    row[0] + successor: score
    for table, score in ((_COMMON_PAIRS, -2), (_OCCASIONAL_PAIRS, 0))
    for row in table.split()
    for successor in row[2:]
}
_HEX_PART = re.compile(r"(?<![A-Za-z\d])[\da-fA-F]{8,}(?![A-Za-z\d])")
_GENERATED_NAME = re.compile(
    r"(?<![\w+-])(?:(?P<stack>[A-Za-z][A-Za-z\d-]{0,127}-[A-Z][A-Za-z\d]{0,127}?)"
    r"(?:[\dA-F]{4,8})?-(?!(?:[A-Z]?[a-z]{3,}+)++\b)[A-Za-z\d]{12,13}"
    r"|(?P<construct>[A-Za-z][A-Za-z\d-]{7,200})[\dA-F]{8})(?![\w+=-])"
)
"""The name that CloudFormation or the CDK gives a resource: words, a hash and a random suffix."""
_PUBLIC = re.compile(
    # A digest, a public key, a signature or a signed message in base64
    r"\W?(?:sha\d+[-:]|SHA256:)\S+|[A-Za-z\d+/]{43}=|[A-Za-z\d+/]{86,}=*"
    # The signed link to an incident's page, and documents that runbooks refer to
    r"|\W?https?://\S+\.[\da-f]{32}\W*"
    r"|\W?https://(?:[\w-]+\.)*(?:notion\.(?:so|site)|docs\.google\.com|console\.aws\.amazon\.com)/\S*"
)
_FILE_ROOTS = "var|etc|srv|opt|usr|home|root|tmp|run|mnt|media|proc|sys|dev|nix|snap|lib|data|backups?|private|www|nfs|aws"
_ROUTE_START = re.compile(
    rf"(?:https?|wss?)://[^/]*|^\W?(?:[\w-]+\.)+\w+(?::\d+)?(?=/)|^[\w-]+:\d+(?=/)"
    rf"|^(?:\w+=)?[^\w/.~]*(?:~\W{{0,2}}\^)?(?=/(?!(?:{_FILE_ROOTS})/))"
)
_BEFORE_FILE = re.compile(
    r"(?:\b(?:setfacl|chmod|chgrp|chown)(?: -\w+)* [\w:,+=.@-]+"
    r"|\b(?:namei|ls|du|df|mkdir|tail)(?: -[\w=-]+(?: \d+)?)+|\bgit -C|\becho 'a\+) '?\Z"
)
"""The start of a printed command whose next word is a file, and no route."""
_LOGICAL_ID = re.compile(
    r"(?=[A-Za-z\d]{0,8}[g-z])[A-Za-z][A-Za-z\d]{0,240}[A-Za-z]\d{0,2}[\dA-F]{8}"
)
"""A logical id of the AWS CDK, which ends with a hash."""
_SEGMENT = re.compile(rf"[\w+-]{{{MIN_ROUTE_KEY_CHARS},}}")
_BEFORE_ID = re.compile(
    r"(?:/(?:commits?|tree|blobs?|compare|releases?|containers?|volumes|overlay2|pods|traces?"
    r"|incidents?|changes?)/|[a-z]\d{0,2}:(?:v?[\d.]+\.)?|sha256[:/]|\.\.|@)\Z"
)
_ASSET = re.compile(r"\.(?:js|css|map|png|jpe?g|svg|webp|woff2?|log|scope|sock|gz)\b")
_HEX_KEY = re.compile(r"(?i)[\da-f]{24}|[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}")
_RUN = re.compile(rf"[A-Za-z\d]{{{MIN_ROUTE_KEY_CHARS},}}")


def without_generated_ids(text: str) -> str:
    """Reduce each generated name, such as ``Api-Worker11F36D0F-Xq81LmZp0aRt``, to its words."""
    return text if text.islower() else _GENERATED_NAME.sub(_generated_stem, text)


def _generated_stem(match: re.Match[str]) -> str:
    if re.search(r"[\dA-F]{17}", match[0]):
        return match[0]  # This is too long for a hash of the CDK.
    stem = re.sub(r"[\dA-F]{8}", "", match["stack"] or match["construct"], count=2)
    is_wordy = sum(map(len, _WORD.findall(stem.replace("-", "")))) >= 0.4 * len(stem)
    return (
        stem
        if is_wordy and sum(_pair_score(*it) for it in pairwise(stem)) <= MAX_NAME_SCORE
        else match[0]
    )


def mask_random(text: str) -> str:
    """Return ``text`` without anything that looks random, including long hashes and ids."""
    return _RANDOM.sub(_without_random, text)


def replace_random_words(text: str, placeholder: str) -> str:
    """Replace each word that has a random part, except for paths and hexadecimal numbers."""

    def replaced(match: re.Match[str]) -> str:
        word = match[0]
        is_path = word[0] == "/" and not is_mixed_case_noise(word)
        is_kept = is_path or not word.strip(hexdigits) or _without_random(match) == word
        return word if is_kept else placeholder

    return _RANDOM.sub(replaced, text)


def _without_random(match: re.Match[str]) -> str:
    """Mask random-looking text that may be a secret, even without a label such as ``token=``.

    In a path, only the random-looking segments are masked.
    """
    text = match[0]
    if (stems := without_generated_ids(text)) != text and mask_random(stems) == stems:
        return text
    is_mixed = not (text.islower() or text.isupper())
    if is_mixed_case_noise(text) or (is_mixed and _is_unlike_a_name(_HEX_PART.sub("", text))):
        return MASK
    return re.sub(
        r"[^/]+", lambda it: MASK if is_mixed_case_noise(it[0]) else _without_hashes(it[0]), text
    )


def _without_hashes(text: str) -> str:
    return re.sub(r"[A-Za-z0-9]+", lambda it: MASK if _is_key(it[0]) else it[0], text)


def _is_key(text: str) -> bool:
    if re.fullmatch(r"[0-9a-fA-F]+", text):
        return len(text) >= MIN_HEX_KEY_LENGTH
    has_scattered_digits = len(re.findall(r"\d+", text)) >= 3
    if len(text) >= MIN_RANDOM_LENGTH and has_scattered_digits:
        return True
    return is_mixed_case_noise(text) or _is_unlike_a_name(text)


def _is_unlike_a_name(text: str) -> bool:
    """Check whether the neighbouring characters of ``text`` are more likely by chance than in a name."""
    if len(text) < MIN_RANDOM_LENGTH:
        return False
    return sum(_pair_score(*it) for it in pairwise(text)) > MAX_NAME_SCORE


def _pair_score(first: str, second: str) -> int:
    """Return a score that is positive for a pair that is typical of keys, and negative for names."""
    if not (first.isalnum() and second.isalnum()):
        return -1
    if first.isdigit() or second.isdigit():
        return -1 if first.isdigit() and second.isdigit() else 2
    if first.islower() and second.isupper():
        return 1
    return _LETTER_SCORES.get((first + second).lower(), 3) + second.isupper()


def is_mixed_case_noise(text: str, min_length: int = MIN_RANDOM_LENGTH) -> bool:
    """Check whether ``text`` mixes both cases, but is not made of words as an identifier is."""
    text = without_generated_ids(text)
    if len(text) < min_length or text.islower() or text.isupper():
        return False
    if len(re.findall(r"[a-z][A-Z\d]|\d[A-Za-z]|[A-Z]\d", text)) < 4:
        return False
    return sum(map(len, _WORD.findall(text))) < MIN_WORD_SHARE * sum(map(str.isalpha, text))


def without_keys(match: re.Match[str]) -> str:
    """Mask the random parts of a word. Outside a route, those in one case are ids and generated names."""
    word = match[0]
    start = match.start()
    is_file = word[0] == "/" and _BEFORE_FILE.search(match.string, max(0, start - 96), start)
    if is_file or _PUBLIC.fullmatch(word):
        return word
    route = _ROUTE_START.search(word) if "/" in word else None

    def masked(it: re.Match[str]) -> str:
        segment = without_generated_ids(it[0])
        runs = (run for run in _RUN.findall(segment) if not _LOGICAL_ID.fullmatch(run))
        is_key = any(map(is_mixed_case_noise, runs))
        if route and not is_key and it.start() >= route.end():
            is_id = _BEFORE_ID.search(word, max(0, it.start() - 16), it.start())
            is_key = not (is_id or _ASSET.match(word, it.end())) and _is_route_key(segment)
        return MASK if is_key else it[0]

    return _SEGMENT.sub(masked, word)


def _is_route_key(segment: str) -> bool:
    """Check whether a segment may be all that protects its route, as with a webhook."""
    is_scattered = any(
        len(re.findall(r"\d+", it)) >= 2 or is_mixed_case_noise(it, MIN_ROUTE_KEY_CHARS)
        for it in _RUN.findall(segment)
    )
    return is_scattered or bool(_HEX_KEY.search(segment)) or is_mixed_case_noise(segment)
