"""Build what the lab of the virtual CD needs, unless the cache has it. Needs root."""

from tests.lab.cd.lab import build

build()
