"""Takes nodes out of service and returns them: `drain`, `undrain`, and the same steps within other operations."""
