"""Reads the cdk-nag rule violations from an assembly's validation report."""

from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import STATE_BYTES, read_bounded_bytes


class CdkRuleViolation(msgspec.Struct, frozen=True):
    """A violation of one rule by one construct."""

    rule: str
    severity: str
    construct: str
    what: str


class _Construct(msgspec.Struct, rename="camel"):
    construct_path: str = ""


class _Violation(msgspec.Struct, rename="camel"):
    rule_name: str
    description: str
    severity: str = ""
    violating_constructs: list[_Construct] = []


class _Plugin(msgspec.Struct, rename="camel"):
    plugin_name: str
    violations: list[_Violation] = []


class _Report(msgspec.Struct, rename="camel"):
    plugin_reports: list[_Plugin] = []


def read_rule_violations(assembly: Path) -> list[CdkRuleViolation]:
    """Return all unsuppressed rule violations in ``assembly``.

    Raises:
        Malformed: The report is missing or invalid. A missing report does not count as a pass.
    """
    path = assembly / "validation-report.json"
    try:
        report = msgspec.json.decode(
            read_bounded_bytes(path, STATE_BYTES, "synthesise again"), type=_Report
        )
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}; synthesise again") from None
    except msgspec.DecodeError as error:
        raise Malformed(f"{path}: {error}; synthesise again") from None
    return [
        CdkRuleViolation(
            violation.rule_name, violation.severity, construct.construct_path, violation.description
        )
        for plugin in report.plugin_reports
        for violation in plugin.violations
        for construct in violation.violating_constructs or [_Construct()]
    ]
