# A module for a generated flake. It replaces what would be built from nixpkgs by the lab's Debian, and keeps the
# evaluated texts that decide whether the machine comes up: network, consoles, keys, file systems and disko's script.
{ config, lib, ... }:
let
  lab = ((import ./lab/flake.nix).outputs { self = null; }).lib;
  disko = config.disko.devices._disko;
  onlySources = lib.filterAttrs (_: context: context.path or false) (builtins.getContext disko);
  toplevel = lab.toplevel config.networking.hostName {
    withoutServices = true;
    keys = lib.concatMapStrings builtins.readFile config.users.users.root.openssh.authorizedKeys.keyFiles;
    networkUnit = config.systemd.network.units."10-provisioning.network".text;
    bootDevice = config.fileSystems."/boot".device;
    biosDisks = toString config.boot.loader.grub.devices;
    # The lab's initrd has no udev, and so knows no labels.
    params = toString ([ "root=/dev/vdb3" ] ++ lib.filter (lib.hasPrefix "console=") config.boot.kernelParams)
      + lib.removePrefix "console=ttyS0,115200n8" lab.commonParams;
  };
  diskoScript = derivation {
    name = "disko";
    system = "x86_64-linux";
    builder = "/bin/sh";
    text = builtins.appendContext (builtins.unsafeDiscardStringContext "#!/bin/bash\nPATH=/usr/bin:/usr/sbin\n${disko}") onlySources;
    passAsFile = [ "text" ];
    args = [ "-c" "/usr/bin/install $textPath $out" ];
  };
in
{
  # A definition with mkForce would still evaluate the real ones.
  options.system.build = lib.mkOption {
    type = lib.types.submoduleWith { modules = [ ]; };
    apply = build: build // { inherit toplevel diskoScript; };
  };
}
