"""The only parsers of the ``stat`` files and TCP tables in ``/proc``. Source: proc(5).

``stat`` and ``tcp`` parse text and do no I/O. ``read`` reads the files, with limits, from any mount
of procfs and from the network namespace of any process.
"""
