"""Runs an observer on this machine, and then again on a recording of the machine's answers."""

import json

import msgspec

from engine.observe.host.recording import HostRecording, RecordingHost, ReplayingHost, observing


def record(observe):
    """Return the observer's result and the recording. The observer may use only readings."""
    with observing(host := RecordingHost()):
        result = observe()
    assert host.gaps == []
    stored = json.loads(json.dumps(msgspec.to_builtins(host.recording)))
    return result, msgspec.convert(stored, HostRecording)


def replay(recording, observe):
    """Return the observer's result on the recording, and the replay's gaps."""
    with observing(host := ReplayingHost(recording)):
        return observe(), host.gaps


def replayed(observe):
    """Return the observer's result, after checking that a replay gives the same."""
    result, recording = record(observe)
    assert replay(recording, observe) == (result, [])
    return result
