# The test of `nix flake check`: the NixOS module on one virtual machine updates another one. It needs KVM.
{ nixpkgs, system }:
let
  pkgs = import nixpkgs { inherit system; config = { }; overlays = [ ]; };
  inherit (pkgs) lib;
  keys = import (pkgs.path + "/nixos/tests/ssh-keys.nix") pkgs;

  # What the node's next system changes, for each step of check.sh.
  changes = {
    restart.systemd.settings.Manager.DefaultTimeoutStopSec = "80s"; # a new system.conf restarts systemd
    broken.systemd.services.extra = { wantedBy = [ "multi-user.target" ]; script = "false"; };
    locked.services.openssh.openFirewall = false;
    kernel.boot.kernelParams = [ "plasmatui.check=1" ];
  };
  systems = lib.mapAttrs (_: change: { config = (testWith change).nodes.node01; }) changes;

  node = {
    virtualisation = { useBootLoader = true; useEFIBoot = true; diskSize = 8192; };
    # The disk image is only as large as the first system.
    virtualisation.fileSystems."/".autoResize = true;
    boot.growPartition = true;
    boot.loader.systemd-boot.enable = true;
    boot.loader.efi.canTouchEfiVariables = true;
    nix.enable = true;
    services.openssh = { enable = true; hostKeys = [ { type = "ed25519"; path = "/etc/ssh/host_key"; } ]; };
    environment.etc."ssh/host_key" = { source = keys.snakeOilEd25519PrivateKey; mode = "0600"; };
    users.users.root.openssh.authorizedKeys.keys = [ keys.snakeOilPublicKey ];
  };

  inventory = {
    version = 1;
    cluster.name = "check";
    ssh.key = "key";
    policy.access.admin = [ "root" ];
    nodes.node01 = { ssh.address = "node01"; configuration.file = "next.nix"; };
  };

  # The machines have no network. So the operator evaluates this file again, and finds each system built already.
  operator = {
    imports = [ ./module.nix ];
    services.plasmatui.enable = true;
    environment.systemPackages = [ pkgs.python3 ];
    virtualisation.memorySize = 4096;
    virtualisation.additionalPaths = lib.mapAttrsToList (_: each: each.config.system.build.toplevel) systems;
    nix = { enable = true; settings.substituters = lib.mkForce [ ]; };
    programs.ssh.knownHosts.node01.publicKey = keys.snakeOilEd25519PublicKey;
    systemd.tmpfiles.rules = [ "d /etc/plasmatui 0755 plasmatui plasmatui" ];
    environment.etc = {
      "plasmatui/inventory.yaml" = { text = builtins.toJSON inventory; mode = "0644"; };
      "plasmatui/key" = { source = keys.snakeOilPrivateKey; mode = "0600"; user = "plasmatui"; };
      "plasmatui/next.nix".text = ''
        (import ${./.}/check.nix { nixpkgs = ${toString nixpkgs}; system = "${system}"; })
          .systems.''${builtins.readFile "/etc/plasmatui/step"}
      '';
    };
  };

  testWith = change: pkgs.testers.runNixOSTest {
    name = "plasmatui-update";
    nodes = { inherit operator; node01.imports = [ node change ]; };
    # The node is only asked over SSH, since the driver's own shell would not survive the reboot.
    testScript = ''
      ssh = "ssh -i /etc/plasmatui/key -o BatchMode=yes -o ConnectTimeout=30 root@node01"

      node01.start(allow_reboot=True)
      operator.wait_for_unit("plasmatui.service")
      operator.wait_until_succeeds(f"{ssh} systemctl is-active multi-user.target")

      # Only some updates ask the node just while its systemd restarts.
      for step in [*["restart", "rollback"] * 5, "broken", "locked", "kernel"]:
          with subtest(step):
              operator.succeed(f"printf {step} > /etc/plasmatui/step", f"sh ${./check.sh} {step} {ssh} >&2")

      operator.succeed(f"{ssh} grep plasmatui.check=1 /proc/cmdline")
    '';
  };
in
{
  inherit systems;
  test = testWith { };
}
