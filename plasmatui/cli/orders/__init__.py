"""Commands that change machines."""
