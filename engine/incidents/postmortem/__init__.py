"""Finds past incidents in a ledger, writes postmortems for them, and replays them.

``engine.incidents.postmortem.history`` is the entry point. ``engine.incidents.postmortem.ledger_reader`` reads a ledger, and
``engine.incidents.postmortem.index`` records where each incident is in it. ``engine.incidents.postmortem.collector``
collects one incident's entries, and ``engine.incidents.postmortem.builder`` builds a ``Postmortem`` from
them. ``engine.incidents.postmortem.sections`` turns that into text, and ``engine.incidents.postmortem.template``
renders the document.
"""
