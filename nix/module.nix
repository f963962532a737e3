# The engine and the boot service as units of NixOS.
{ config, lib, pkgs, utils, ... }:
let
  inherit (lib) mkEnableOption mkIf mkOption types;
  cfg = config.services.plasmatui;
  home = config.users.users.${cfg.user}.home;
  command = words: utils.escapeSystemdExecArgs ([ (lib.getExe cfg.package) "-i" cfg.inventory ] ++ words);
  builtin = cfg.bootService.interface != null;
  # The programs of a login, in its order, for hooks and power commands. NixOS adds /bin and /sbin to each.
  profiles = [
    "/run/wrappers" "${home}/.local" "${home}/.nix-profile" "/etc/profiles/per-user/${cfg.user}"
    "/nix/var/nix/profiles/default" "/run/current-system/sw"
  ];
  unit = {
    unitConfig.RequiresMountsFor = [ home ];
    wantedBy = [ "multi-user.target" ];
    wants = [ "network-online.target" ];
    after = [ "network-online.target" ];
    environment = mkIf builtin ({ PLASMATUI_IPXE = "${pkgs.ipxe}"; }
      // lib.optionalAttrs pkgs.stdenv.hostPlatform.isx86 { PLASMATUI_SYSLINUX = "${pkgs.syslinux}/share/syslinux"; });
  };
  service = {
    User = cfg.user;
    Group = cfg.group;
    Restart = "on-failure";
    TimeoutStopSec = 40;
  };
in
{
  options.services.plasmatui = {
    enable = mkEnableOption "the engine of plasmatui";

    package = mkOption {
      type = types.package;
      default = pkgs.callPackage ./package.nix { };
      defaultText = lib.literalMD "the package of plasmatui's flake";
      description = "The plasmatui to run.";
    };

    inventory = mkOption {
      type = types.strMatching "/.*";
      default = "/etc/plasmatui/inventory.yaml";
      description = ''
        Path of the inventory, as a string. Keep it outside the Nix store: the engine keeps its journal by this path,
        and some orders edit the file. Its `policy.access` says who may use the engine.
      '';
    };

    user = mkOption {
      type = types.str;
      default = "plasmatui";
      description = "User of the engine, with whose SSH keys and settings nodes are reached. The default one is created.";
    };

    group = mkOption {
      type = types.str;
      default = "plasmatui";
      description = "Group whose members can reach the engine. The default one is created.";
    };

    environmentFile = mkOption {
      type = types.nullOr (types.strMatching "/.*");
      default = null;
      example = "/run/secrets/plasmatui";
      description = "File with the variables that the inventory refers to, such as the password of the BMCs.";
    };

    extraPackages = mkOption {
      type = types.listOf types.package;
      default = [ ];
      example = lib.literalExpression "[ pkgs.kubectl ]";
      description = "Programs for the inventory's hooks, workloads and power commands, besides those of the system.";
    };

    bootService = {
      enable = mkEnableOption "the boot service of plasmatui";

      interface = mkOption {
        type = types.nullOr types.str;
        default = null;
        example = "eth0";
        description = ''
          The card of an inventory with `pxe: {dhcp: builtin, interface: ...}`. The boot service then gets dnsmasq and
          iPXE, and the firewall lets DHCP, TFTP and HTTP in on this card.
        '';
      };

      httpPort = mkOption {
        type = types.port;
        default = 8080;
        description = "The inventory's `pxe.http_port`, which the firewall opens on `interface`.";
      };

      httpsPort = mkOption {
        type = types.nullOr types.port;
        default = null;
        example = 8443;
        description = "The inventory's `pxe.https.port`, which the firewall opens on `interface`.";
      };

      extraArgs = mkOption {
        type = types.listOf types.str;
        default = [ ];
        description = "Further arguments of `plasmatui serve`.";
      };
    };
  };

  config = mkIf (cfg.enable || cfg.bootService.enable) {
    environment.systemPackages = [ cfg.package ];
    environment.variables.PLASMATUI_INVENTORY = lib.mkDefault cfg.inventory;

    users.users = mkIf (cfg.user == "plasmatui") {
      plasmatui = {
        isSystemUser = true;
        inherit (cfg) group;
        home = "/var/lib/plasmatui";
        createHome = true;
      };
    };
    users.groups = mkIf (cfg.group == "plasmatui") { plasmatui = { }; };

    systemd.tmpfiles.rules = [
      "d /run/plasmatui 2750 ${cfg.user} ${cfg.group}"
      "d ${home}/.local - ${cfg.user} ${cfg.group}"
      "d ${home}/.local/state - ${cfg.user} ${cfg.group}"
    ];

    networking.firewall.interfaces = mkIf builtin {
      ${cfg.bootService.interface} = {
        allowedUDPPorts = [ 67 68 69 4011 ]; # 68 for the offers of other DHCP servers
        allowedTCPPorts = [ cfg.bootService.httpPort ]
          ++ lib.optional (cfg.bootService.httpsPort != null) cfg.bootService.httpsPort;
      };
    };

    systemd.services.plasmatui = mkIf cfg.enable (unit // {
      description = "plasmatui engine";
      path = [ config.nix.package pkgs.bash pkgs.git ] ++ cfg.extraPackages ++ profiles;
      serviceConfig = service // {
        Type = "notify";
        ExecStart = command [ "engine" "run" ];
        ExecReload = "${pkgs.coreutils}/bin/kill -HUP $MAINPID";
        EnvironmentFile = lib.optional (cfg.environmentFile != null) cfg.environmentFile;
        WatchdogSec = 60;
        RestartPreventExitStatus = 75; # another engine runs already
        OOMPolicy = "continue"; # an evaluation that is killed for memory is tried again
        # Installations and copies go on while the engine restarts.
        KillMode = "process";
      };
    });

    systemd.services.plasmatui-serve = mkIf cfg.bootService.enable (unit // {
      description = "plasmatui boot service";
      path = if builtin then [ pkgs.dnsmasq pkgs.iproute2 ] else [ ];
      serviceConfig = service // {
        # The built-in servers keep their own logs.
        ExecStart = command ([ "serve" ] ++ (if builtin then [ ] else [ "--log-file" "/var/log/plasmatui-serve/access.log" ])
          ++ cfg.bootService.extraArgs);
        RestartSec = 5;
        ReadWritePaths = [ (config.systemd.services.plasmatui-serve.environment.XDG_STATE_HOME or "${home}/.local/state") ];
        LogsDirectory = "plasmatui-serve";
        AmbientCapabilities = [ "CAP_NET_BIND_SERVICE" ]
          ++ lib.optional (builtin && lib.versionOlder pkgs.dnsmasq.version "2.91") "CAP_NET_ADMIN";
        LimitNOFILE = 65536;
        NoNewPrivileges = true;
        ProtectSystem = "strict";
        PrivateTmp = true;
      };
    });
  };
}
