"""Small utilities that all other packages use, each implemented once."""
