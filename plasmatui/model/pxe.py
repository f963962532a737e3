"""The state of network boot on the engine's host: services, images, rendered and deployed files."""

from enum import StrEnum

import msgspec

from plasmatui.model.checks import CheckState


class PxeService(msgspec.Struct, frozen=True):
    """State of one of the services that machines boot from.

    Attributes:
        name: "dhcp", "tftp", "http" or "boot-service"; software: as the inventory names it.
        reason: what was found, one clean line; fix: what to do, "" for nothing.
    """

    name: str
    software: str
    state: CheckState
    reason: str = ""
    fix: str = ""


class AskPxeServices(msgspec.Struct, frozen=True, tag="pxe-services"):
    """Check the services that machines boot from.

    Reply: `PxeServices`. A result of the last seconds is reused, unless `fresh`.
    """

    fresh: bool = False


class PxeServices(msgspec.Struct, frozen=True, tag="pxe-services"):
    """The state of all services that machines boot from. `at`: Unix seconds of the check."""

    services: tuple[PxeService, ...]
    at: float


class ImageState(StrEnum):
    """What is known about a published image.

    `whole`: all files exist with the sizes in the manifest; `verified`: read, and all checks passed; `damaged`: it
    cannot be booted.
    """

    WHOLE = "whole"
    VERIFIED = "verified"
    DAMAGED = "damaged"


class ImageFile(msgspec.Struct, frozen=True):
    """A file of the manifest. Size in bytes."""

    name: str
    size: int
    sha256: str


class ImageCheck(msgspec.Struct, frozen=True):
    """One check of an image. `ok` is False if the problem keeps machines from booting, None for a warning."""

    name: str
    ok: bool | None
    message: str


class ImageVersion(msgspec.Struct, frozen=True, kw_only=True):
    """A published version of a profile's image.

    Attributes:
        active: whether machines of the profile boot it now.
        reason: why it is damaged.
        revision: of the flake in git, "" if not known; dirty: with uncommitted changes.
        built, deployed, verified: Unix seconds, 0 if not known.
        nodes: nodes that booted it last, as far as the boot watch has seen.
        fix: command that repairs it, or that changes which version is active.
    """

    name: str
    profile: str
    active: bool
    state: ImageState
    reason: str = ""
    files: tuple[ImageFile, ...] = ()
    init: str = ""
    architecture: str = ""
    revision: str = ""
    dirty: bool = False
    built: float = 0.0
    deployed: float = 0.0
    verified: float = 0.0
    nodes: tuple[str, ...] = ()
    fix: str = ""

    @property
    def size(self) -> int:
        """Bytes of all files."""
        return sum(file.size for file in self.files)


class AskImages(msgspec.Struct, frozen=True, tag="images"):
    """Ask for the images published below the HTTP root. Reply: `Images`. `fresh`: as in `AskPxeServices`."""

    fresh: bool = False


class Images(msgspec.Struct, frozen=True, tag="images"):
    """All published images.

    Attributes:
        versions: by profile, the newest of each first.
        previous: by profile, the version that a rollback would activate.
        unmanaged: profiles whose image is not a version of this store.
        unknown: nodes whose last booted image is not known.
        script: problems and notes about the rendered boot script.
        problem: why nothing is known, "" if it is.
    """

    root: str
    at: float
    versions: tuple[ImageVersion, ...] = ()
    previous: dict[str, str] = {}
    unmanaged: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()
    script: tuple[ImageCheck, ...] = ()
    problem: str = ""


class VerifyImage(msgspec.Struct, frozen=True, tag="verify-image"):
    """Read all bytes of a version and check them.

    Takes as long as the disk needs, and can be cancelled. Items: `ImageProgress`, then `ImageVerified`. Reply:
    `ImageVerified`.
    """

    version: str


class ImageProgress(msgspec.Struct, frozen=True, tag="image-progress"):
    """Number of bytes of a version that were read. Compressed files count again when they are unpacked."""

    version: str
    bytes: int


class ImageVerified(msgspec.Struct, frozen=True, tag="image-verified"):
    version: str
    checks: tuple[ImageCheck, ...]


class ActivateImage(msgspec.Struct, frozen=True, tag="activate-image"):
    """Let machines of its profile boot this version from now on.

    Reply: `ImageSwitched`; Problem "refused" if it is incomplete or the store cannot be written.
    """

    version: str


class RollBackImage(msgspec.Struct, frozen=True, tag="roll-back-image"):
    """Let machines of a profile boot `version`, which was active before.

    Reply: `ImageSwitched`; Problem "refused" if a rollback would now activate another version, or as in
    `ActivateImage`.
    """

    profile: str
    version: str


class ImageSwitched(msgspec.Struct, frozen=True, tag="image-switched"):
    """The reply that a profile's active image has changed.

    `warnings`: what still needs to be done, for example to the boot script.
    """

    profile: str
    before: str
    after: str
    warnings: tuple[str, ...] = ()


class DriftState(StrEnum):
    """Result of comparing a deployed file with the rendered one."""

    SAME = "same"
    DIFFERS = "differs"
    MISSING = "missing"
    UNREADABLE = "unreadable"


class DriftFile(msgspec.Struct, frozen=True):
    """A deployed file, compared with the rendered one.

    Attributes:
        output: name for `plasmatui render --only`; relative: its path in a rendered directory; path: where it is
            deployed.
        reason: why it cannot be read.
        fix: command that corrects it.
    """

    output: str
    relative: str
    path: str
    state: DriftState
    reason: str = ""
    fix: str = ""


class AskDrift(msgspec.Struct, frozen=True, tag="drift"):
    """Compare the deployed files with those rendered from the present inventory.

    Reply: `Drift`. `fresh`: as in `AskPxeServices`.
    """

    fresh: bool = False


class Drift(msgspec.Struct, frozen=True, tag="drift"):
    """Differences between rendered and deployed files.

    Attributes:
        directory: the directory that was compared.
        files: files that differ, at most a few hundred; counts: of all files, by state.
        images: whether the boot script was compared with one that has the active images.
        problem: why nothing is known, "" if it is.
    """

    directory: str
    at: float
    files: tuple[DriftFile, ...] = ()
    counts: dict[str, int] = {}
    images: bool = False
    problem: str = ""


class AskDriftDiff(msgspec.Struct, frozen=True, tag="drift-diff"):
    """Ask how a deployed file differs. Reply: `DriftDiff`; Problem "unsupported" if no such file is rendered."""

    relative: str


class DriftDiff(msgspec.Struct, frozen=True, tag="drift-diff"):
    """A unified diff from the deployed file to the rendered one, as clean lines; empty if they are equal.

    `more`: number of lines left out.
    """

    file: DriftFile
    lines: tuple[str, ...]
    more: int = 0


PxeRequest = AskPxeServices | AskImages | VerifyImage | ActivateImage | RollBackImage | AskDrift | AskDriftDiff
PxeReply = PxeServices | Images | ImageVerified | ImageSwitched | Drift | DriftDiff
