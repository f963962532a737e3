"""`plasmatui console`."""
