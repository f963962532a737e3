"""Collects, redacts and writes incident bundles: directories of evidence for a bug report."""
