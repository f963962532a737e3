{
  description = "Systems with the layout of NixOS, built by nix from the lab's Debian, without nixpkgs";

  outputs = { self }:
    let
      debian = "/lab/debian";
      # What settings.json may change.
      defaults = {
        version = "1";
        loader = "systemd-boot"; # or "grub"
        entryLimit = "100"; # its configurationLimit
        biosDisks = ""; # GRUB's `devices`, from which a BIOS can boot
        mirror = ""; # "1": GRUB is on two further disks, as /boot and /boot-1
        mirrorDisks = ""; # the `devices` of GRUB's `mirroredBoots`, which must exist
        zfs = ""; # "1": the layout `zfs` on two disks
        dataPools = ""; # with it: further pools that each boot imports
        dataMounts = ""; # and their lines of fstab
        initrdTag = "0"; # another one makes another initrd, which needs a reboot
        kernelParams = ""; # "root=/dev/vdb9" panics
        watchdogSec = ""; # systemd's RuntimeWatchdogSec; with it, the driver of QEMU's watchdog is loaded
        network = "Address=192.0.2.11/24"; # lines of [Network], systemd.network(5)
        networkUnit = ""; # a whole unit in place of the one with `network`
        initrdFile = "${debian}/initrd";
        sshPort = "22";
        appHealthy = "1"; # "": app.service runs, and answers 404
        etcdFlags = "";
        activationSeconds = "0"; # decides which of our questions meets the restart of systemd
        specialisation = ""; # its name; its version is that of the system, with -NAME
        extraService = "ExecStart=/usr/bin/sleep infinity"; # lines of [Service] of a unit that is in no profile
      };
      given = builtins.fromJSON (builtins.readFile ./settings.json);
      unknown = builtins.attrNames (removeAttrs given (builtins.attrNames defaults));
      settings = if unknown == [ ] then defaults // given else throw "no such setting: ${toString unknown}";
      keys = builtins.readFile ./authorized_keys;

      build = attributes: derivation ({ system = "x86_64-linux"; builder = "/bin/sh"; } // attributes);
      run = name: text: build { inherit name; args = [ "-ec" "PATH=/usr/bin:/bin; ${text}" ]; };
      script = name: text: run name "install ${builtins.toFile name "#!/bin/sh\nPATH=/usr/bin:/usr/sbin\nset -eux\n${text}"} $out";

      kernel = run "linux-6.12" "mkdir $out; cp ${debian}/bzImage $out/";
      initrd = run "initrd-linux-6.12.${settings.initrdTag}" "mkdir $out; cp ${settings.initrdFile} $out/initrd";
      # All but the first two are for an emulated processor on a busy host.
      commonParams = toString [
        "console=ttyS0,115200n8" "loglevel=4" "mitigations=off" "no_timer_check" "cryptomgr.notests"
        "norandmaps" "nokaslr" # QEMU translates a library anew for each address at which a program maps it
        "systemd.default_device_timeout_sec=900" "systemd.default_timeout_start_sec=900"
      ];
      # NixOS's GRUB for EFI brings it into the store, and not into PATH.
      efibootmgr = run "efibootmgr-18" "install -D ${builtins.toFile "run" ''
        #!/bin/sh
        PATH=/usr/bin:/usr/sbin exec efibootmgr "$@"
      ''} $out/bin/efibootmgr";
      # The programs that a login finds on a system of programs.toml, with further packages.
      known = builtins.fromTOML (builtins.readFile ./programs.toml);
      words = text: builtins.filter builtins.isString (builtins.split "[ \n]+" text);
      programsOf = system: more:
        toString (map (name: known.packages.${name}) (words "${known.systems.common} ${known.systems.${system}}" ++ more));
      toplevel = host: more: build (settings // {
        inherit host keys kernel initrd debian efibootmgr;
        name = "nixos-system-${host}-25.11.${more.version or settings.version}";
        params = "${commonParams} ${settings.kernelParams}";
        programs = ./bin;
        inPath = programsOf "default" ([ "etcd" ] ++ (if settings.loader == "grub" then [ "grub" ] else [ ]));
        realSwitch = if builtins.pathExists ./real-switch then ./real-switch else "";
        realSwitchSetup = ./real-switch.sh;
        zfsSetup = ./zfs.sh;
        systemConf = builtins.toFile "system.conf" "[Manager]\n# ${more.version or settings.version}\n";
        special = if settings.specialisation == "" || more != { } then ""
          else toplevel host { version = "${settings.version}-${settings.specialisation}"; };
        args = [ ./toplevel.sh ];
      } // more);
      installer = toplevel "nixos" (defaults // { inherit (settings) zfs; installer = true; network = "DHCP=ipv4"; inPath = programsOf "netboot" [ ]; });

      disk = "/dev/disk/by-id/virtio-LAB1";
      mount = "mount ${disk}-part2 /mnt; mkdir -p /mnt/boot; mount -o umask=0077 ${disk}-part1 /mnt/boot";
    in
    {
      # For the jump host's lab, which builds the systems of a generated flake with these.
      lib = { inherit toplevel commonParams; };

      nixosConfigurations.node01.config = {
        disko.devices.disk.main = { type = "disk"; device = disk; };
        boot.loader.systemd-boot.enable = settings.loader == "systemd-boot";
        users.users.root.openssh.authorizedKeys.keys = [ keys ];
        system.build = {
          toplevel = toplevel "node01" { };
          mountScript = script "disko-mount" mount;
          diskoScript = script "disko" ''
            umount -R /mnt || true
            printf 'label: gpt\n,300M,U\n,,L\n' | sfdisk -q --wipe always ${disk}
            udevadm settle; udevadm wait ${disk}-part1 ${disk}-part2
            mkfs.vfat -F32 ${disk}-part1; mkfs.ext4 -qF ${disk}-part2; udevadm settle
            ${mount}
          '';
        };
      };

      nixosConfigurations.netboot-control.config.system.build = {
        inherit kernel;
        toplevel = installer;
        netbootRamdisk = run "initrd" ''
          mkdir $out; cd /; system=${installer}
          cat ${debian}/netboot-initrd > $out/initrd
          { echo nix; echo nix/store; find ''${system#/}; } | cpio -o -H newc --quiet >> $out/initrd
        '';
        netbootIpxeScript = run "netboot.ipxe" ''
          mkdir $out
          printf '%s\n' '#!ipxe' 'kernel bzImage init=${installer}/init initrd=initrd ${commonParams} ''${cmdline}' \
            'initrd initrd' boot > $out/netboot.ipxe
        '';
      };
    };
}
