"""What a release offered to programs and nothing here uses any more: it stays importable by its former name."""
