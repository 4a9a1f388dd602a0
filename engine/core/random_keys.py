"""Recognises keys that have no label by their randomness. No I/O."""

import re
from string import hexdigits

from engine.core.secret_forms import MASK

MIN_RANDOM_LENGTH = 20
MIN_HEX_KEY_LENGTH = 32
MIN_WORD_SHARE = 0.6
"""Minimum share of word letters in an identifier. Random base64 has about a quarter."""
_RANDOM = re.compile(rf"[A-Za-z0-9+/_-]{{{MIN_RANDOM_LENGTH},}}={{0,2}}")
_WORD = re.compile(r"[A-Z]?(?=[a-z]{0,3}[aeiouy])[a-z]{3,}|[A-Z][aeiou][a-z]|Http")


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
    if is_mixed_case_noise(text):
        return MASK
    return re.sub(
        r"[^/]+", lambda it: MASK if is_mixed_case_noise(it[0]) else _without_keys(it[0]), text
    )


def _without_keys(text: str) -> str:
    return re.sub(r"[A-Za-z0-9]+", lambda it: MASK if _is_key(it[0]) else it[0], text)


def _is_key(text: str) -> bool:
    if re.fullmatch(r"[0-9a-fA-F]+", text):
        return len(text) >= MIN_HEX_KEY_LENGTH
    has_scattered_digits = len(re.findall(r"\d+", text)) >= 3
    return (len(text) >= MIN_RANDOM_LENGTH and has_scattered_digits) or is_mixed_case_noise(text)


def is_mixed_case_noise(text: str, min_length: int = MIN_RANDOM_LENGTH) -> bool:
    """Check whether ``text`` mixes both cases, but is not made of words as an identifier is."""
    if len(text) < min_length or text.islower() or text.isupper():
        return False
    if len(re.findall(r"[a-z][A-Z\d]|\d[A-Za-z]|[A-Z]\d", text)) < 4:
        return False
    return sum(map(len, _WORD.findall(text))) < MIN_WORD_SHARE * sum(map(str.isalpha, text))
