"""Cluster failures from public reports, rebuilt from the facts in each report.

Each report has its link, its objects and events in the format of ``kubectl get -o json``, and the
faulty object. Reasons, exit codes and counts are as reported, and the names are ours. The faulty
object is model-labelled from the report's text.

There is one file for each kind of fault. ``origins`` describes how the reports were found,
``all_reports`` lists those used to write the rules, and ``parts/`` has the shared builders.
"""
