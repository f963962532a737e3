"""The engine's socket: clients, their roles and requests."""
