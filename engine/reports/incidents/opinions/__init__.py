"""The stored results of models' investigations, and their text for people."""
