"""Simple or published detection and diagnosis methods, as baselines to compare ours with."""
