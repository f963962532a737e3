"""Prefixes of per-node journal keys that the engine reads without importing the operations that write them."""

from typing import Final

VIRTUAL_CD_KEY_PREFIX: Final = "virtual-cd:"
"""Prefix of the journal key that records the ISO which may be in a node's virtual CD drive."""

UNPROVEN_LOGIN_KEY_PREFIX: Final = "bmc-password-unproven/"
"""Prefix of the journal key that names the file of a new BMC password which was sent, but has not been seen to work."""

STOPPED_DEPENDENTS_KEY_PREFIX: Final = "stopped-dependents:"
"""Prefix of the journal key with the units that systemd has stopped together with a node's services."""
