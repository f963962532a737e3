"""Real OpenZFS for the lab's virtual machines."""
