"""Write machines as text of an inventory."""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from plasmatui.importing import values
from plasmatui.importing.machine import Bmc, Machine, Nixos
from plasmatui.inventory.text.splice import Value, block_lines, flow, scalar
from plasmatui.paths import make_private, portable
from plasmatui.units import first_few

PASSWORD = "PLASMATUI_BMC_PASSWORD"  # noqa: S105 - the name of a variable
FIRMWARE = "uefi"
"""The mode that imported IPMI nodes get. Without one, IPMI asks for a legacy boot, which UEFI machines ignore."""
_PORTS = {"ipmi": 623, "redfish": 443}


@dataclass(frozen=True)
class Login:
    """Settings that most BMCs share: `bmc_defaults`. `has_password`: they have one, also if it is not known here."""

    driver: str = "ipmi"
    username: str = ""
    password: str | None = None
    has_password: bool = True

    @classmethod
    def of(cls, machines: Sequence[Machine]) -> Login:
        """Return the most common settings of the machines' BMCs."""
        bmcs = [machine.bmc for machine in machines if machine.bmc and machine.bmc.address]
        drivers = Counter(bmc.driver or "ipmi" for bmc in bmcs)
        users = Counter(bmc.username for bmc in bmcs if bmc.username and bmc.username.isprintable())
        secrets = Counter(bmc.password.literal for bmc in bmcs if bmc.password.given)
        return cls(
            driver=drivers.most_common(1)[0][0] if drivers else "ipmi",
            username=users.most_common(1)[0][0] if users else "",
            password=secrets.most_common(1)[0][0] if secrets else None,
        )


@dataclass(frozen=True)
class References:
    """References to the BMCs' passwords. The inventory never contains the passwords themselves.

    Attributes:
        usual: reference of `bmc_defaults`. own: reference by password, for the others.
        files: files to write for them: password by path.
    """

    usual: Value
    own: dict[str, Value]
    files: dict[Path, str]

    @classmethod
    def of(
        cls, machines: Sequence[Machine], login: Login, directory: Path | None = None, folder: Path | None = None
    ) -> References:
        """Return references to variables, or to files below a directory. Each is named after the first machine with
        the password. `folder`: that of the inventory."""
        own: dict[str, Value] = {}
        files: dict[Path, str] = {}
        usual: Value = {"env": PASSWORD}
        if login.password == "":  # a file or variable that is empty would be taken for a mistake
            usual = ""
        elif directory is not None and login.password is not None:
            files[directory / "bmc"] = login.password
            usual = {"file": portable(directory / "bmc", folder)}
        for machine in machines:
            literal = machine.bmc.password.literal if machine.bmc and machine.bmc.address else None
            if literal is None or literal == login.password or literal in own:
                continue
            if not literal:
                own[literal] = ""
            elif directory is None:
                own[literal] = {"env": f"{PASSWORD}_{re.sub('[^A-Z0-9]', '_', machine.name.upper())}"}
            else:
                path = directory / f"bmc-{machine.name}"
                files[path] = literal
                own[literal] = {"file": portable(path, folder)}
        return cls(usual, own, files)

    def save(self) -> None:
        """Write the files, readable only by their owner. An existing file is kept, and must have the same content.

        Raises:
            FileExistsError: its content differs. OSError, UnsafeDirectoryError: it cannot be written.
        """
        for path, password in self.files.items():
            make_private(path.parent)
            try:
                descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            except FileExistsError:
                if path.read_text("utf-8").rstrip("\n") != password:
                    raise
                continue
            with os.fdopen(descriptor, "w", encoding="utf-8") as file:
                file.write(f"{password}\n")

    @property
    def told(self) -> str:
        """Tell the user which passwords to provide; "" if they are in files."""
        names = [str(each["env"]) for each in self.own.values() if isinstance(each, dict) and "env" in each]
        if self.files or not names:
            return ""
        listed = first_few(names)
        return f"the BMCs have {len(names) + 1} passwords, in {PASSWORD}, {listed}; --secrets DIR writes them to files"


def inventory(
    machines: Sequence[Machine],
    domain: str,
    origin: str,
    references: References | None = None,
    *,
    firmware: str = "",
    more: Sequence[str] = (),
    own: Mapping[str, Mapping[str, Value]] | None = None,
) -> str:
    """Return a whole inventory. `firmware`: of all machines; without it, IPMI nodes get `FIRMWARE`. `more`: lines
    that go before the nodes. `own`: further fields, by node."""
    login = Login.of(machines)
    with_bmc = [machine for machine in machines if machine.bmc and machine.bmc.address]
    if all(map(is_ipmi, with_bmc)):  # a Redfish BMC knows its mode
        firmware = firmware or FIRMWARE
    references = references or References.of(machines, login)
    cluster: dict[str, Value] = {"name": "my-rack"}
    if domain:
        cluster["domain"] = domain
    lines = [f"# From {origin}.", "version: 1", f"cluster: {flow(cluster)}"]
    if flake := flake_of(machines):
        lines.append(f"flake: {scalar(flake)}")
    if any(machine.bmc for machine in machines):
        defaults: dict[str, Value] = {"driver": login.driver}
        if login.username:
            defaults["username"] = login.username
        defaults["password"] = references.usual
        if firmware:
            defaults["firmware"] = firmware
        lines.append(f"bmc_defaults: {flow(defaults)}")
    lines += more
    lines.append("nodes:" if machines else "nodes: {}")
    for machine in machines:
        mode = {"firmware": FIRMWARE} if not firmware and is_ipmi(machine) else {}
        entry = {**fields(machine, login, references), **mode, **(own or {}).get(machine.name, {})}
        if "interfaces" in entry:
            lines += [f"  {scalar(machine.name)}:", *(f"    {line}" for line in block_lines(entry))]
        else:
            lines.append(f"  {scalar(machine.name)}: {flow(entry)}")
    return "\n".join(lines) + "\n"


def is_ipmi(machine: Machine) -> bool:
    return machine.bmc is not None and bool(machine.bmc.address) and (machine.bmc.driver or "ipmi") == "ipmi"


def flake_of(machines: Sequence[Machine]) -> str:
    """Return the flake that the machines come from, or ""."""
    return next((machine.nixos.flake for machine in machines if machine.nixos and machine.nixos.flake), "")


def fields(machine: Machine, login: Login, references: References) -> dict[str, Value]:
    """Return the fields of a node."""
    found: dict[str, Value] = {}
    if machine.macs:
        found["mac"] = machine.macs[0] if len(machine.macs) == 1 else list(machine.macs)
    if machine.bmc and machine.bmc.address:
        found["bmc"] = _bmc(machine.bmc, login, references)
    if address := machine.provisioning_ip or machine.ip:
        found["provisioning_ip"] = address
    if machine.production_ip:
        found["production_ip"] = machine.production_ip
    if rack := values.label(machine.rack):
        found["rack"] = rack
    if machine.unit:
        found["unit"] = machine.unit
    return found | _nixos(machine.name, machine.nixos) if machine.nixos else found


def _nixos(name: str, nixos: Nixos) -> dict[str, Value]:
    found: dict[str, Value] = {"ssh": nixos.ssh, "tags": list(nixos.tags), "disks": list(nixos.disks)}
    if nixos.attribute not in ((), ("nixosConfigurations", name)):
        found["configuration"] = ".".join(
            part if re.fullmatch(r"[\w-]+", part) else f'"{part}"' for part in nixos.attribute
        )
    return {key: value for key, value in found.items() if value}


def _bmc(bmc: Bmc, login: Login, references: References) -> Value:
    """Return the BMC's settings, or only its address if `bmc_defaults` contains the rest."""
    driver = bmc.driver or "ipmi"
    address = f"[{bmc.address}]" if ":" in bmc.address and bmc.port else bmc.address
    if bmc.port and bmc.port != _PORTS[driver]:
        address += f":{bmc.port}"
    found: dict[str, Value] = {"address": address}
    if driver != login.driver:
        found["driver"] = driver
    if bmc.username.isprintable() and bmc.username not in ("", login.username):
        found["username"] = bmc.username
    if (literal := bmc.password.literal) is not None and literal in references.own:
        found["password"] = references.own[literal]
    elif bmc.password.env and not login.has_password:
        found["password"] = {"env": bmc.password.env}
    if bmc.system:
        found["system"] = bmc.system
    if driver == "redfish" and not bmc.tls:
        found["tls"] = False
    elif driver == "redfish" and (bmc.pin or not bmc.verify_tls):
        found["verify_tls"] = bmc.pin or False
    if bmc.old_tls:
        found["tls"] = "legacy"
    if bmc.quirks:
        found["quirks"] = list(bmc.quirks)
    return address if len(found) == 1 else found
