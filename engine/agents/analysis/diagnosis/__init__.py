"""Root cause analysis: finds the service that caused an incident, and the evidence for it.

- ``families`` classifies metrics, and ``deviation`` measures their distance from the baseline.
- ``metrics``, ``spans``, ``lines`` and ``skipped_work`` attribute symptoms to services.
- ``co_movement`` weights evidence by its correlation with the alerting metric.
- ``ranking`` ranks the suspects, and ``finding`` gives the confidence or reports no result.
- ``onset`` estimates the start time; ``diffs`` and ``culprit`` identify the responsible change.
- ``merging`` combines the results of several agents.
"""
