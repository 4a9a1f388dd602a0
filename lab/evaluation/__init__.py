"""Evaluation by replaying recorded incidents through the production detectors in virtual time."""
