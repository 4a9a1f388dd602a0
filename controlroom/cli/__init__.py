"""The commands that open the terminal console or the 3D window."""
