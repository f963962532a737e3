"""`plasmatui images` and `plasmatui serve`."""
