"""The part of the plugin checks that does I/O."""
