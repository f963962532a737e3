"""`plasmatui setup`."""
