"""Describe nodes, boots, operations and services as lines of text with colour roles.

Does not import Textual or click.
"""
