"""Read machines from Kubernetes resources: metal3, Tinkerbell, and the host lists of OpenShift's installers."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterator
from dataclasses import replace

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, fields, first_word, items, mappings, mappings_below, word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.nics import Card, with_cards

_Logins = dict[str, tuple[str, str]]
"""User and password by the name of the secret."""


def _kinds(source: Source) -> Iterator[tuple[str, Fields]]:
    """Return the resources with their kinds. Lists are split into their items."""
    for _, item in mappings_below(source.documents, deepest=3):
        if "apiVersion" in item and "kind" in item and word(item, "kind") != "List":
            yield word(item, "kind"), item


def _logins(source: Source) -> _Logins:
    found: _Logins = {}
    for kind, item in _kinds(source):
        if kind == "Secret":
            pair = [
                word(item, "stringData", key) or _decoded(word(item, "data", key)) for key in ("username", "password")
            ]
            found[word(item, "metadata", "name")] = pair[0], pair[1]
    return found


def _decoded(text: str) -> str:
    try:
        return base64.b64decode(text, validate=True).decode().strip("\n")
    except (binascii.Error, UnicodeDecodeError, ValueError):
        return ""


def _with_login(bmc: Bmc, secret: str, logins: _Logins) -> Bmc:
    username, password = logins.get(secret, ("", ""))
    return values.with_password(replace(bmc, username=username), password)


def _insecure(text: str) -> bool:
    return text.lower() in ("true", "yes")


# --- metal3, and OpenShift's install-config, agent-config and SiteConfig ----------------------------------------------


def is_metal3(source: Source) -> bool:
    """Whether a file contains BareMetalHosts, or hosts in the form of OpenShift's installers."""
    return any(_is_host(item) for _, item in mappings_below(source.documents, deepest=10))


def _is_host(item: Fields) -> bool:
    return (
        word(item, "kind") == "BareMetalHost"
        or "bootMACAddress" in item
        or "bmcAddress" in item
        or ("hostname" in item and any("macAddress" in each for each in mappings(item, "interfaces")))
    )


def read_metal3(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the hosts with their BMCs."""
    logins = _logins(source)
    specs: set[int] = set()
    for _key, item in mappings_below(source.documents, deepest=10):
        if not _is_host(item) or id(item) in specs:
            continue
        spec = fields(item, "spec") if word(item, "kind") == "BareMetalHost" else item
        specs.add(id(spec))
        bmc = fields(spec, "bmc")
        secret = word(bmc, "credentialsName") or word(spec, "bmcCredentialsName", "name")
        base = _with_login(Bmc(driver="ipmi", username=word(bmc, "username")), secret, logins)
        if not base.username:
            base = values.with_password(replace(base, username=word(bmc, "username")), word(bmc, "password"))
        base = replace(base, verify_tls=not _insecure(word(bmc, "disableCertificateVerification")))
        machine = Machine(
            name=word(item, "metadata", "name") or first_word(spec, "name", "hostname", "hostName"),
            place=source.at(item.line),
            bmc=values.bmc(word(bmc, "address") or word(spec, "bmcAddress"), base),
        )
        yield with_cards(machine, _metal3_cards(item, spec))


def _metal3_cards(item: Fields, spec: Fields) -> Iterator[Card]:
    boot = word(spec, "bootMACAddress")
    if boot:
        yield Card(boot, boots=True)
    for card in mappings(item, "status", "hardware", "nics"):
        if _insecure(word(card, "pxe")) or word(card, "mac") == boot:
            yield Card(word(card, "mac"), word(card, "ip"), boots=word(card, "mac") == boot)
    for card in mappings(spec, "interfaces"):
        yield Card(word(card, "macAddress"))
    network = fields(spec, "networkConfig") or fields(spec, "nodeNetwork", "config")
    for card in mappings(network, "interfaces"):
        for address in mappings(card, "ipv4", "address"):
            yield Card(ip=word(address, "ip"))


# --- Tinkerbell -------------------------------------------------------------------------------------------------------


def is_tinkerbell(source: Source) -> bool:
    """Whether a file contains Hardware or Machines of Tinkerbell, or hardware in the format of its older versions."""
    return any("tinkerbell.org" in word(item, "apiVersion") for _, item in _kinds(source)) or any(
        _is_old_hardware(item) for _, item in mappings_below(source.documents)
    )


def _is_old_hardware(item: Fields) -> bool:
    return any("dhcp" in card for card in mappings(item, "network", "interfaces"))


def read_tinkerbell(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the hardware, each with the BMC that it refers to."""
    logins = _logins(source)
    bmcs = {
        word(item, "metadata", "name"): (_connection(fields(item, "spec", "connection"), logins), item.line)
        for kind, item in _kinds(source)
        if kind in ("Machine", "BaseboardManagement") and "tinkerbell.org" in word(item, "apiVersion")
    }
    for kind, item in _kinds(source):
        if kind == "Hardware":
            spec = fields(item, "spec")
            reference = word(spec, "bmcRef", "name")
            bmc, _line = bmcs.pop(reference, (None, 0))
            yield _hardware(source, item, spec, word(item, "metadata", "name"), bmc)
    for _key, item in mappings_below(source.documents):
        if _is_old_hardware(item):
            yield _hardware(source, item, fields(item, "network"), word(item, "id"), None)
    for name, (bmc, line) in bmcs.items():
        yield Machine(name.removeprefix("bmc-").removesuffix("-bmc"), source.at(line), bmc=bmc)


def _hardware(source: Source, item: Fields, spec: Fields, name: str, bmc: Bmc | None) -> Machine:
    cards = [fields(card, "dhcp") for card in mappings(spec, "interfaces")]
    host = next((text for card in cards if (text := word(card, "hostname"))), "")
    hostname = word(item, "spec", "metadata", "instance", "hostname") or word(item, "metadata", "instance", "hostname")
    machine = Machine(name=hostname or host or name, place=source.at(item.line), bmc=bmc)
    return with_cards(machine, (Card(word(card, "mac"), word(card, "ip", "address")) for card in cards))


def _connection(given: Fields, logins: _Logins) -> Bmc | None:
    """Return the BMC of a Machine. The protocol is the first that Tinkerbell would try, else it is derived from the
    port."""
    options = fields(given, "providerOptions")
    tried: list[Item] = [*items(options, "preferredOrder")]
    first = str(tried[0]) if tried else next(iter(options), "")
    port = values.port(word(given, "port"))
    driver = {"gofish": "redfish", "ipmitool": "ipmi"}.get(first) or values.driver(first)
    if not driver:
        driver = "redfish" if port in (443, 8443, 8000) or word(given, "host").startswith("http") else "ipmi"
    if driver == "redfish" and port == 623:
        port = values.port(word(options, "redfish", "port"))
    base = Bmc(driver=driver, port=port, verify_tls=not _insecure(word(given, "insecureTLS")))
    return values.bmc(word(given, "host"), _with_login(base, word(given, "authSecretRef", "name"), logins))
