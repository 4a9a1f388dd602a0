"""Evaluates recorded AWS calls against synthesized roles, without the tables from which those are made."""
