"""The engine's state: reducer, store, history."""
