"""Tests of incidents told afterwards."""
