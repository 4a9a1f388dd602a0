"""Provides the observers of the workloads' namespaces."""

from collections.abc import Sequence

from engine.integrations.kubernetes.changes.observer import kubernetes_observers
from engine.observe.changes.observer import Observer
from engine.observe.platforms.observers import ObserverInputs


def _observers(inputs: ObserverInputs) -> Sequence[Observer]:
    return kubernetes_observers(inputs.bindings)


OBSERVER = _observers
