"""Probes and actions for Chaos Toolkit, as in ``chaos run assets/experiments/leak.yaml``.

The demo shop must already be running (``demo``). Each fault is written to the shop's undo
ledger before it is injected. It is therefore reverted at the latest when the shop stops, even if
Chaos Toolkit crashes.
"""

import secrets
from typing import Any

import msgspec

from chaos.faults.fault import Fault
from chaos.fleet.fault_requests import FaultSocketClient, InjectFault, UndoAllFaults
from chaos.fleet.slo_evaluation import read_probe_log
from engine.stream.local_instances import EngineLocator

GREEN_SECONDS = 3


def customers_are_served() -> bool:
    """Check whether the SLO probe saw only healthy results in the last few seconds.

    Raises:
        NotFound: No demo shop is running.
    """
    try:
        last = read_probe_log(EngineLocator().paths().probe_log.read_bytes())[-GREEN_SECONDS:]
    except FileNotFoundError:
        return False
    return len(last) == GREEN_SECONDS and all(second.green for second in last)


def put_in(fault: dict[str, Any]) -> str:
    """Inject ``fault`` into the most recently started shop. Return the measured effect.

    Raises:
        NotFound: No demo shop is running.
        ValidationError: ``fault`` is not a valid fault.
        RuntimeError: The fault did not take effect.
        OSError: The shop is unreachable or rejects the request.
    """
    faults = FaultSocketClient(EngineLocator().paths())
    answer = faults.send_blocking(InjectFault(secrets.token_hex(8), msgspec.convert(fault, Fault)))
    if answer.effect is None or not answer.effect.took_effect:
        raise RuntimeError("the fault did not take effect")
    return answer.effect.measured


def take_out() -> str:
    """Revert all active faults.

    Raises:
        NotFound: No demo shop is running.
        OSError: The shop is unreachable or rejects the request.
    """
    FaultSocketClient(EngineLocator().paths()).send_blocking(UndoAllFaults())
    return "all faults are reverted"
