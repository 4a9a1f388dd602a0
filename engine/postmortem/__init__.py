"""Finds past incidents in a ledger, writes postmortems for them, and replays them.

``engine.postmortem.past`` is the entry point. ``engine.postmortem.folding`` reads a ledger, and
``engine.postmortem.index`` records where each incident is in it. ``engine.postmortem.gathering``
collects one incident's entries, and ``engine.postmortem.telling`` builds a ``Postmortem`` from
them. ``engine.postmortem.sections`` turns that into text, and ``engine.postmortem.template``
renders the document.
"""
