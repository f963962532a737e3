"""Journal key prefixes, before a node's name, that the engine needs without loading the operations that write them."""

from typing import Final

VIRTUAL_CD_KEY_PREFIX: Final = "virtual-cd:"
"""The ISO that may be in a node's drive."""

UNPROVEN_LOGIN_KEY_PREFIX: Final = "bmc-password-unproven/"
"""The file of a BMC password that was sent, and has not been seen to work."""
