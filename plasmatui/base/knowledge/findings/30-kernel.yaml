title: Kernel and installer
about: Stages `kernel-start`, `initrd-start`, `installer-up`.
findings:
  - id: kernel-panic
    title: kernel panic
    severity: error
    cause: The kernel panicked.
    remedy: >-
      Read the console's lines before the panic. If the system or image has changed, suspect that change; if not, read
      `plasmatui sel NODE`.
    seen: The console shows `Kernel panic - not syncing` for a reason other than the root file system or memory.
    example:
      - '[    4.100000] Kernel panic - not syncing: Attempted to kill init! exitcode=0x00000100'

  - id: kernel-crash
    title: kernel crashed or hung
    severity: error
    cause: The kernel has crashed or hung.
    remedy: >-
      The stack trace usually names a driver. Boot another kernel, or block that module (`modprobe.blacklist=`). If
      other machines boot this kernel, test the memory and read `plasmatui sel NODE`.
    seen: The kernel reports an oops, a bug or a lockup, and the boot does not continue.
    example:
      - '[    3.204000] BUG: kernel NULL pointer dereference, address: 0000000000000008'
    console:
      - by: kernel
        # A driver's oops need not stop the system, so what the system says after it counts more.
        rank: 325
        match:
          - (?:BUG. |Unable to handle )(?:kernel NULL pointer|(?:unable to handle )?(?:kernel paging|page fault))
          - 'BUG: (?:unable to handle|KASAN|Bad page|stack guard page)'
          - kernel BUG at \S+
          - 'Internal error: (?:Oops|synchronous)'
          - '(?:Oops|general protection fault|invalid opcode|divide error)\b.* \[#\d+\]'
          - 'Unhandled fault: '
        cause: 'The kernel crashed (oops): {line}'
        example:
          - '[    3.2] Unable to handle kernel NULL pointer dereference at virtual address 00000008'
      - by: kernel
        rank: 330
        match:
          - 'BUG: (?:soft|workqueue) lockup'
          - detected hard LOCKUP
          - rcu\w* (?:self-)?detected (?:expedited )?stalls?
          - task \S+ blocked for more than \d+ seconds
        cause: 'The kernel has locked up: {line}'
        example:
          - '[   48.0] watchdog: BUG: soft lockup - CPU#2 stuck for 26s! [kworker/2:1:88]'

  - id: kernel-panic-rootfs
    title: no root file system
    severity: error
    cause: The kernel found no root file system.
    remedy: >-
      Check that the boot script loads a non-empty initrd, and that the kernel argument `initrd=NAME` names that file.
      The initrd must fit into memory. Without an initrd, check `root=`, and that the disk's driver is built into the
      kernel.
    seen: >-
      The kernel panics because there is no root file system: `VFS: Unable to mount root fs`, `No working init found`.
    example:
      - '[    1.907213] Kernel panic - not syncing: VFS: Unable to mount root fs on unknown-block(0,0)'

  - id: out-of-memory
    title: out of memory
    severity: error
    cause: The machine ran out of memory while booting.
    remedy: >-
      Use a smaller image or a machine with more memory: the installer that `plasmatui setup` fetches needs about 2.5
      GB.
    seen: >-
      The console shows `System is deadlocked on memory`, `Out of memory: Killed process`, or `not enough memory` for
      the initial RAM disk.
    example:
      - '[    2.923029] Initramfs unpacking failed: write error'
      - '[    3.133029] Kernel panic - not syncing: System is deadlocked on memory'
    console:
      - code: memory
        rank: 130
        common: true
        match:
          - '[Cc]annot allocate memory'
          - Ran out of memory when unpacking
          - '[Nn]ot enough (?:free )?(?:memory|RAM)'
        cause: 'The system cannot allocate enough memory: {line}'
        example:
          - 'tar: write error: Cannot allocate memory'
      - rank: 131
        common: true
        match:
          - 'curl: \(23\)'
          - 'wget: (?:short write|write error)'
          - Failure writing output
        cause: 'The system cannot store a download, probably because it does not fit into memory: {line}'
        remedy: >-
          Run `df -h` on the console (`plasmatui console NODE`). If a tmpfs or rootfs is full, use a smaller image or
          add memory. If not, the preceding lines give the file and the reason.
        example:
          - 'curl: (23) Failure writing output to destination'

  - id: write-failed
    title: cannot write a file
    severity: error
    cause: The system cannot write a file.
    remedy: >-
      Run `df -h` on the console (`plasmatui console NODE`). If a tmpfs or rootfs is full, use a smaller image or add
      memory (RAM). If a disk is full, enlarge its partition. If nothing is full, correct the file's name or path.
    seen: A program cannot create a file or has no space for it, and the boot does not continue.
    example:
      - 'cp: error writing ''/run/root.img'': No space left on device'
    console:
      - rank: 128
        common: true
        match:
          - Failed to (?:create|open) the file (?!.*No space left)
          - ': File ?name too long'
        example:
          - 'Warning: Failed to create the file /tmp/a/b: No such file or directory'
      - rank: 132
        common: true
        match: (?:[Ww]rit|[Cc]reat|[Cc]opy|\bcp:|mkdir|[Ee]xtract|[Uu]npack|Errno 28).*No space left on device
        example:
          - 'cp: error writing ''/run/root.img'': No space left on device'

  - id: emergency-shell
    title: in emergency mode
    severity: error
    cause: The system stopped in emergency mode.
    remedy: >-
      Open the console (`plasmatui console NODE`) and read `journalctl -xb` and the failed unit. If the root account is
      locked, boot with `systemd.journald.forward_to_console=1` to see the journal. The cause may be any update since
      the node last booted.
    seen: >-
      After a unit failed, the console shows `You are in emergency mode`, or the shell prompt of the initial RAM disk.
    example:
      - '[ TIME ] Timed out waiting for device /dev/disk/by-label/scratch.'
      - '[  OK  ] Reached target Emergency Mode.'
      - You are in emergency mode.
    console:
      - code: syntax
        rank: 170
        common: true
        match:
          - error at (?:line \d+,? col|\$\.)
          - following (?:error|problem) occurred (?:while parsing|on line)
          - '[Ee]rror parsing kickstart'
          - '^\d+ \| .+ : \S'
        cause: 'The system rejects its configuration: {line}'
        remedy: &configuration >-
          Correct the reported error, and validate the configuration (`ignition-validate`, `ksvalidator`, `talosctl
          validate`). Check with `curl URL` that the server does not send an error page or a compressed file.
        example:
          - '9 | ignoredisk : Disk "sdx" does not exist.'
      - code: config
        rank: 180
        common: true
        match:
          - config is not valid
          - unknown keys found
          - failed to parse config
          - '[Cc]ouldn''t parse config'
          - unsupported config version
          - not a config \(
          - failed to validate \S*config
          - Unsupported scheme for image
          - inst\.(?:stage2|repo|ks)='?\S+'? (?:is|has)
          - unknown network \w+ URL
          - Malformed autoinstall
        cause: 'The system rejects its configuration: {line}'
        remedy: *configuration
        example:
          - Malformed autoinstall in 'identity' section
      - code: setup
        rank: 190
        vague: true
        match:
          - 'Ignition failed: '
          - config provider was not online
          - 'ignition\[\d+\]: (?:failed to (?:fetch|acquire) config|invalid value)'
        cause: 'The system''s first-boot setup failed: {line}'
        remedy: *configuration
        example:
          - 'ignition[642]: failed to fetch config: context canceled'
      - code: builds
        rank: 200
        match:
          - No kernel modules were found\. This
          - hash mismatch, wanted
          - Found initramfs version \S+ but rootfs version
          - rootfs version matches the initramfs
          - version magic '
        cause: 'Parts of the system are from different builds: {line}'
        remedy: >-
          Publish the kernel, initrd, root image and boot script (with its `init=`) from the same build. On an installed
          machine, select the previous generation in the boot menu.
        example:
          - No kernel modules were found. This probably is due to a mismatch
      - rank: 201
        match:
          - and no support found
          - 'modprobe: FATAL: Module \S+ not found in directory /lib/modules'
        cause: 'The system lacks a kernel module: {line}'
        remedy: >-
          Compare `uname -r` with `ls /lib/modules` on the console. If they differ, publish a kernel and initrd from the
          same build. If they match, add the module to the initrd.
        example:
          - /cow format specified as 'overlay' and no support found
      - code: processor
        rank: 210
        match:
          - CPU in this host is not supported
          - CPU ISA level is lower than required
          - CPU does not support x86-64
          - kernel requires (?:an x86-64 CPU|the following features)
          - microarchitecture level \d or higher is required
          - requires? (?:an? )?x86-64(?:-v\d| CPU)
        cause: 'The system needs a newer processor: {line}'
        remedy: >-
          Use an image for this machine's processor. For a virtual machine, select the host's processor model (`host`).
        example:
          - 'Fatal: this system requires an x86-64-v2 processor'
      - code: argument
        rank: 290
        essential: true
        match:
          - 'wget: bad address '''''
          - Don't know how to handle 'root=
          - No or empty root= argument
          - Empty root= argument
          - "ERROR: device '' not found"
          - missing inst\.stage2 or inst\.repo
          - No rootfs image found
          - can't find installer main image
          - Trying to download and mount +\.\.\.
        cause: 'The kernel command line does not point to a system image: {line}'
        remedy: >-
          Name the image on the kernel command line. Ubuntu's casper needs `netboot=url url=` with an ISO's URL. Red
          Hat's anaconda needs `inst.stage2=` or `inst.repo=` with a directory that has images/install.img. dracut needs
          `root=`. Try `curl -I URL` from the provisioning network.
        example:
          - 'dracut: FATAL: Don''t know how to handle ''root=live:http://172.20.4.1/root.squashfs'''
      - code: empty
        rank: 300
        match: where /usr/? is not populated
        cause: >-
          The system's root file system is empty or was not mounted: {line}
        remedy: >-
          Compare `root=` or `fileSystems."/"` with the disk: device, subvolume or ZFS dataset. A dataset needs
          `mountpoint=legacy` or the option `zfsutil`.
        example:
          - Refusing to run in unsupported environment where /usr/ is not populated.
      - code: init
        rank: 310
        match:
          - contains no usable init
          - stage 2 init script .{0,300} not found
          - No init found\b
          - Cannot find init!
          - mounted successfully, but \S+ does not exist
          - doesn't have requested \S+
          - \S not found in new root
          - does not seem to be an OS tree
          - /init does not exist
          - can't execute '/sbin/init'
          - no proper rootfs layout
          - No init= parameter on (?:the )?kernel
          - Failed to verify init \S+ is inside a NixOS toplevel
        cause: >-
          The system's root file system has no init: {line}
        remedy: >-
          Check that `root=` names the right file system, and that `init=` is a path in it. The kernel, initrd, root
          image and script must come from the same build. On an installed machine, select the previous generation in the
          boot menu.
        example:
          - 'initrd-find-nixos-closure[201]: /sysroot/nix/store/0a1b-nixos-system/init does not exist'
          - No init= parameter on the kernel command line
      - rank: 311
        essential: true
        match: Failed to start .{0,80}Find NixOS closure
        cause: 'Stage 1 cannot find the NixOS system to start: {line}'
        remedy: >-
          Check that the kernel command line has `init=/nix/store/...-nixos-system-.../init` from the same build as the
          initrd. If it does, check that the file system with /nix is mounted in stage 1 (`neededForBoot`).
        example:
          - '[FAILED] Failed to start Find NixOS closure.'
      - code: device
        rank: 320
        essential: true
        match:
          - 'dracut-initqueue(?:\[\d+\])?: .*timeout'
          - device did not show up after
          # /dev/root is the kernel's own name for the disk, if no initrd has run.
          - '(?<!/dev/root: )Can''t lookup blockdev'
          - Gave up waiting for (?:root|suspend)
          - ^ALERT! .*does not exist
          - 'ERROR: device ''\S+'' not found'
          - '[Tt]imed out waiting for device'
          - 'Warning: \S*/dev/\S+ does not exist'
          - Unable to find a medium
          - Not all disks have been found
          - ^/dev/\S+ is unavailable$
          - no disks? (?:matched|found matching)
          - '[Cc]ouldn''t find disk'
          - system disk not found
          - Failed to mount the real root device
          - Failed to mount '\S+' on real root
          - Unable to find a live file system
          - No disk drive was detected
          - No partitionable media
          - Mounting from \S{1,300} failed with error
          - no device with valid ISO found
          - no cdrom found
          - '[Ee]rror: opening /dev/\S+ No such'
          - A start job is running for (?:dev-|/dev/)\S{1,200} \(\d+min
          - 'Mounting (?:root|boot media)(?: file ?system)?:? failed'
        cause: 'The system cannot find a disk or image that it needs: {line}'
        remedy: >-
          Compare the device name in `root=`, fstab or fileSystems with the machine's disks. Check that the disk
          controller is in AHCI mode, not RAID, and that the initrd has its driver (NixOS:
          boot.initrd.availableKernelModules). A live image needs its URL and a network.
        example:
          - 'Mounting boot media: failed.'
          - /dev/disk/by-uuid/0a1b is unavailable

  - id: filesystem-damaged
    title: file system damaged
    severity: error
    cause: A file system on the machine's disk is damaged.
    remedy: >-
      Boot a rescue system (`plasmatui boot NODE`), check the disk (`smartctl -a`) and copy any important data. Then
      repair the file system with its `fsck` (XFS: `xfs_repair`).
    recipe: {page: repair, heading: Rescue a system}
    seen: The kernel or `fsck` reports errors in a file system, and the boot does not continue.
    example:
      - '/dev/sda2: UNEXPECTED INCONSISTENCY; RUN fsck MANUALLY.'
    console:
      - rank: 136
        essential: true
        match:
          - UNEXPECTED INCONSISTENCY
          - requires a manual fsck
          - unrepaired errors, please fix
          - ^fsck on \S+ failed\.
          - fsck (?:failed|exited) with (?:exit status|error code|status code) (?:4|12)\b
          - Structure needs cleaning
        example:
          - The root filesystem on /dev/sda2 requires a manual fsck
          - fsck on /dev/sda2 failed.
      - by: kernel
        rank: 135
        match:
          # Btrfs reports a missing disk and any failed mount as errors, too.
          - '(?:EXT4|XFS|BTRFS|F2FS)(?:-fs)? ?(?:error(?!.*(?:devid .* is missing|failed to read (?:the system array|chunk tree)|open_ctree failed))|critical|\([^)]*\): .*(?:[Cc]orrupt|recovery failed|xfs_repair))'
        example:
          - '[    4.2] XFS (dm-0): Metadata corruption detected at xfs_agf_verify, xfs_agf block 0x1'

  - id: storage-unavailable
    title: storage unavailable
    severity: error
    cause: The system cannot open the pool, array or volume with its files.
    remedy: Open the console (`plasmatui console NODE`), and compare the disks that it sees with its configuration.
    seen: ZFS, mdadm, LVM, cryptsetup or mount fails, and the boot does not continue.
    example:
      - 'cannot import ''rpool'': no such pool available'
    console:
      - rank: 294
        essential: true
        match:
          - cannot import '[^']+'
          - Failed to import pool
          - pool was (?:previously|last) (?:in use|accessed)
        cause: 'The ZFS pool cannot be imported: {line}'
        remedy: >-
          List the pools with `zpool import` on the console or in a rescue system. If two pools share a name, import by
          pool id. If another host used the pool, export it there, or use that host's hostid.
        example:
          - 'cannot import ''tank'': pool was previously in use from another system.'
      - rank: 296
        essential: true
        match:
          - Volume group "[^"]+" not found
          - Refusing activation of partial LV
          - 'mdadm: .*(?:not enough to start the array|failed to (?:RUN_ARRAY|start array))'
          - cannot start dirty degraded array
        cause: 'A RAID array or LVM volume is incomplete or not found: {line}'
        remedy: >-
          List the arrays and volumes (`cat /proc/mdstat`, `lvm pvs`). Check that the initrd has the disk controller's
          driver and the current RAID, LVM and encryption settings.
        example:
          - Volume group "vg0" not found
      - rank: 292
        essential: true
        match:
          - No key available with this passphrase
          - Failed to start .{0,80}Cryptography Setup for
          - 'cryptsetup: ERROR: '
          - Failed to unseal secret using TPM2
          - ^Key File \S+ failed!
          - ^Maximum authentication errors reached
        cause: 'An encrypted disk cannot be unlocked: {line}'
        remedy: >-
          Enter its passphrase on the console (`plasmatui console NODE`). Check its key file. If the firmware or Secure
          Boot keys have changed, enroll the TPM key again.
        example:
          - No key available with this passphrase.
          - Key File /dev/sdb failed!
      - rank: 298
        match:
          - unknown filesystem type '[^']+'
          - 'mounting \S+ on \S+ failed: No such device$'
        cause: 'The kernel has no driver for a file system that the system mounts: {line}'
        remedy: >-
          Add the file system's module to the initrd, and check that the kernel and modules come from the same build.
        example:
          - 'mount: /sysroot: unknown filesystem type ''xfs''.'
      - rank: 299
        essential: true
        match:
          - 'mount: /(?:sysroot|mnt-root|new_?root|root)\S*: (?:wrong fs type|can''t read superblock)'
          - fsck (?:failed|exited) with (?:exit status|error code|status code) 8\b
          - Failed to start .{0,80}File System Check on
          - open_ctree failed
        vague: true
        cause: 'A file system cannot be checked or mounted: {line}'
        remedy: >-
          The preceding lines and `dmesg` say why: a wrong device, type or option (compare `lsblk -f`), a missing disk,
          or damage. Run `fsck` from a rescue system only for damage; a damaged image must be published again.
        example:
          - '[FAILED] Failed to start File System Check on /dev/sda2.'

  - id: init-failed
    title: init cannot run
    severity: error
    cause: The system's init process cannot run.
    remedy: >-
      Check that the root file system or initrd is complete and built for this machine's architecture (`file
      sbin/init`), then publish or install it again.
    seen: The kernel or the dynamic linker cannot start init, usually followed by a panic.
    example:
      - '/sbin/init: error while loading shared libraries: libc.so.6: cannot open shared object file'
    console:
      - rank: 305
        match:
          - '(?:init|sh|systemd): (?:error while loading shared libraries|symbol lookup error|relocation error)'
          - Failed to execute /\S+ \(error -\d+\)
          - exists but couldn't execute it
          - 'FATAL: kernel too old'
        example:
          - '[    2.4] Failed to execute /init (error -8)'
      - rank: 306
        match: (?:Failed|Unable) to load SELinux [Pp]olicy
        cause: 'The system cannot load its SELinux policy: {line}'
        remedy: Boot once with `enforcing=0`, then install the policy again or correct /etc/selinux/config.
        example:
          - '[!!!!!!] Failed to load SELinux policy.'

  - id: cloud-init-failed
    title: cloud-init failed
    severity: error
    cause: cloud-init cannot use its data.
    remedy: >-
      Check that the user-data is valid YAML (`cloud-init schema --config-file FILE`), and that the machine reaches the
      data source on the kernel command line (`ds=`).
    seen: cloud-init rejects its user-data or finds no data source, and no login prompt follows.
    example:
      - 'cloud-init[675]: util.py[WARNING]: Failed loading yaml blob. Invalid format at line 6 column 1'
    console:
      - rank: 175
        match:
          - Failed loading yaml blob
          - Invalid cloud-config provided
          - No instance datasource found
        example:
          - 'cloud-init[675]: No instance datasource found! Likely bad things to come!'

  - id: cause-unknown
    title: boot did not finish
    severity: warning
    cause: The boot or installation did not finish, and no rule matches the cause.
    remedy: >-
      Read the log around the lines shown. To hide this machine's normal lines, pass a good boot's log: `plasmatui
      replay --good FILE`.
    seen: >-
      The log ends before a system is up, or the machine restarts. The evidence shows suspicious lines, ranked by
      wording and distance from the end of the log. They are guesses: successful boots have such lines, too.
    example:
      - '[   14.200000] widget 0000:03:00.0: handshake rejected, giving up'

  - id: boot-loop
    title: boot loop
    severity: error
    cause: The machine keeps restarting its kernel, and the system never comes up.
    remedy: >-
      Read the end of each boot on the console, and try an older image. To stop at the error, remove `panic=` and
      `boot.panic_on_fail` from the kernel command line.
    seen: The kernel started at least twice in a row, the machine restarted each time, and no login prompt appeared.
    example:
      - '[    4.100000] Kernel panic - not syncing: Attempted to kill init! exitcode=0x00000100'
      - '[    9.104411] Rebooting in 5 seconds..'
      - iPXE initialising devices...ok

  - id: installer-no-network
    title: no network at boot
    severity: error
    cause: The installer is running, but has no network.
    remedy: >-
      Check in the DHCP server's log whether the installer got a lease; its request is the third, after those of the
      firmware and iPXE. Check that the image has the NIC's driver, and that the interface's name is right.
    seen: >-
      The installer's login prompt appears, but the DHCP server's log has no third request from this boot, or the
      network unit failed.
    example:
      - '[FAILED] Failed to start Wait for Network to be Configured.'
      - 'nixos login:'
    console:
      - code: network
        rank: 220
        common: true
        match:
          - '[Nn]etwork is unreachable'
          - No carrier detected on interface
          - dhcp for interface \S+ failed
          - 'IP-Config: (?:No network devices|No response after|Auto-configuration of network failed|no response)'
          - 'ipconfig: no devices to configure'
          - no devices to configure
          - No broadcast interfaces found
          - no network interface was found
          - 'udhcpc: no lease'
          - No DHCPOFFERS received
          - Could not bring interface \S+ up
          - A start job is running for [^(]{0,120}[Nn]etwork[^(]{0,120}\(\d+min
          - 'iscsistart: cannot make a connection'
          - Network interface '\S+' does not exist
          - '[Nn]etwork autoconfiguration (?:has )?failed'
          - '[Ff]ailed to configure [Nn]etwork'
          - 'SIOCSIFADDR: No such device'
          - Setting IP \(\S+\)\S* *failed
        cause: 'The system has no network, or no route to the server: {line}'
        remedy: >-
          Run `ip address` on the console. If no interface appears, the image lacks the NIC's driver or firmware. If no
          address appears, enable portfast on the switch port, and add the kernel arguments `ip=dhcp`, `BOOTIF=` (the
          cabled NIC's MAC) and, for dracut, `rd.neednet=1`. If an address appears, check the gateway.
        example:
          - Network autoconfiguration failed
      - code: driver
        rank: 230
        match: ^ *No network adapters were detected
        cause: 'The installer has no driver for the network interface: {line}'
        remedy: >-
          Use an image that has a driver for this NIC (ESXi: add the vendor's offline bundle to the image profile), or
          another NIC.
        example:
          - No network adapters were detected.
      - code: firmware
        # Counts only if there is no network.
        hint: true
        by: kernel
        match: '(?:bnx2|tg3|qed|cxgb|liquidio|nfp|ice|mlx|myri10ge|r8169|rtl|e100|iwlwifi|ath\d|brcm|mt7)\S*(?: \S+)?: (?:.*\()?.*(?:Direct firmware load for \S+ failed|[Cc]an''t load firmware)'
        example:
          - 'bnx2x 0000:01:00.0: Direct firmware load for bnx2x/bnx2x-e2.fw failed with error -2'
