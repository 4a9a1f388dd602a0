"""The references of the ``[secrets]`` table, to Secrets Manager and SSM Parameter Store. No I/O."""

import re
from collections.abc import Mapping

import msgspec

_REFERENCE = re.compile(
    r"""
    (?: (?P<service>secretsmanager|ssm):(?P<name>[\w/+=.@!-]{1,1011})
      | (?P<arn>arn:aws[-a-z]*:(?:(?P<ssm>ssm)|secretsmanager):(?P<region>[a-z]+(?:-[a-z]+)+-\d+)
          :\d{12}:(?(ssm)parameter/|secret:)[\w/+=.@!-]{1,1011}) )
    (?:\#(?P<key>[ -~]{1,256}))?
    """,
    re.VERBOSE | re.ASCII,
)


class SecretReference(msgspec.Struct, frozen=True):
    """The location of one secret."""

    text: str
    """The reference as it is written in the settings."""
    service: str
    """``secretsmanager`` or ``ssm``."""
    identifier: str
    """A name or an ARN."""
    json_key: str
    region: str
    profile: str


def parse_references(
    table: Mapping[str, str], region: str = "", profile: str = ""
) -> dict[str, SecretReference]:
    """Return the references by variable. A name like ``ntfy-url`` stands for ``NTFY_URL``.

    Raises:
        ValueError: A name is repeated, or a value is no reference. The message omits the value.
    """
    references: dict[str, SecretReference] = {}
    for name, text in table.items():
        if (found := _REFERENCE.fullmatch(text)) is None:
            raise ValueError(
                f"[secrets] {name} is not a reference. Store the value in AWS, and write "
                '"secretsmanager:NAME", "ssm:/NAME" or an ARN, optionally followed by #JSON_KEY'
            )
        variable = name.upper().replace("-", "_") if "-" in name else name
        if variable in references:
            raise ValueError(f"[secrets] {variable} appears with two spellings. Remove one")
        references[variable] = SecretReference(
            text,
            found["service"] or found["ssm"] or "secretsmanager",
            found["name"] or found["arn"],
            found["key"] or "",
            found["region"] or region,
            profile,
        )
    return references
