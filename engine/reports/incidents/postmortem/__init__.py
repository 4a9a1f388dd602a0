"""Finds past incidents in a ledger, writes postmortems for them, and replays them.

``engine.reports.incidents.postmortem.history`` is the entry point. ``engine.reports.incidents.postmortem.ledger_reader`` reads a ledger, and
``engine.reports.incidents.postmortem.index`` records where each incident is in it. ``engine.reports.incidents.postmortem.collector``
collects one incident's entries, and ``engine.reports.incidents.postmortem.builder`` builds a ``Postmortem`` from
them. ``engine.reports.incidents.postmortem.sections`` turns that into text, and ``engine.reports.incidents.postmortem.template``
renders the document.
"""
