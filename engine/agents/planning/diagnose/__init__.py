"""The second stage of an incident: an agent diagnoses it and reports the result to the ledger."""
