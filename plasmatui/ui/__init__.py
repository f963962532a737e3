"""The terminal user interface: views, dialogs and widgets on top of the client.

It is the only package that imports Textual.
"""
