"""Learn the full sizes of files from web server logs, to detect interrupted transfers: they are logged with status
200, too."""

from __future__ import annotations

from collections import OrderedDict

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.boot_file_names import path_of

FILES_KEPT = 1024
SIZES_KEPT = 4
"""Most sizes remembered per file. A new version may have another size."""

Place = tuple[str, int]


class Sizes:
    """Collects sizes from the signals of all nodes. A size that was sent twice is that of the complete file."""

    def __init__(self) -> None:
        self._files: OrderedDict[str, OrderedDict[int, tuple[Place, bool]]] = OrderedDict()

    @property
    def known(self) -> bool:
        """Whether a web server's log shows any file."""
        return bool(self._files)

    def note(self, signal: Signal) -> None:
        """Record the size that a web server sent."""
        if not signal.bytes or signal.kind is not SignalKind.HTTP_REQUEST or signal.status != 200:
            return
        path = path_of(signal.file)
        sizes = self._files.get(path)
        if sizes is None:
            sizes = self._files[path] = OrderedDict()
            if len(self._files) > FILES_KEPT:
                self._files.popitem(last=False)
        place = (signal.evidence.file, signal.evidence.line)
        first, twice = sizes.get(signal.bytes, (place, False))
        sizes[signal.bytes] = (first, twice or first != place)
        if len(sizes) > SIZES_KEPT:
            del sizes[min(sizes)]

    def whole(self, file: str, sent: int) -> int:
        """Return the full size of a file if others got more than `sent` bytes of it, else 0."""
        sizes = self._files.get(path_of(file))
        if not sizes or not sent or sizes.get(sent, (None, False))[1]:
            return 0
        return largest if (largest := max(sizes)) > sent else 0
