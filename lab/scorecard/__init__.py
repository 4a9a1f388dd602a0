"""The scorecard: faults and quiet scenes on the reference fleets, judged by what visitors got."""
