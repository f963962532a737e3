"""The command `recover`: diagnoses a broken node and repairs it."""
