title: Reboot and first boot
about: Stages `reboot`, `disk-boot`, `first-boot`, `services-up`, `joining`.
findings:
  - id: rebooted-to-network
    severity: warning
    cause: After the installation, the machine booted from the network again.
    remedy: 'Boot from disk: `plasmatui bootdev disk NODE`, or make the iPXE script `exit` for installed machines.'
    seen: >-
      After the installer ran, the machine restarted and fetched the network loader again instead of booting from its
      disk.
    example:
      - 'reboot: Restarting system'
      - iPXE initialising devices...ok

  - id: install-loop
    severity: error
    cause: The machine boots the installer from the network again and again.
    remedy: >-
      Boot from disk: `plasmatui bootdev disk NODE --persistent`, and make the iPXE script `exit` for installed
      machines.
    seen: Three boots in a row start the installer from the network.
    example:
      - 'reboot: Restarting system'
      - iPXE initialising devices...ok
      - 'nixos login:'

  - id: other-system
    severity: error
    cause: The wrong system has booted, probably an old one on another disk.
    remedy: >-
      Put the node's disk first in the boot order: run `plasmatui bootdev bios NODE` and `plasmatui power cycle NODE`,
      and change the order in `plasmatui console NODE`. The node's own system does not need reinstalling.
    recipe: {page: troubleshooting, heading: other-system}
    seen: >-
      The login prompt has another host's name, or another distribution greets, and nothing answers on SSH with the
      node's host key.
    example:
      - 'oldweb7 login:'

  - id: shutdown-hangs
    severity: error
    cause: The running system does not finish its shutdown, so the next boot has not started.
    remedy: >-
      See what the shutdown waits for in `plasmatui console NODE`, such as a mount whose server is gone. If no data
      remains to be written, run `plasmatui power cycle NODE`.
    seen: After a reboot was requested, the console shows a stop job, or the same boot still answers on SSH.
    example:
      - A stop job is running for /mnt/data (27min 4s / no limit)

  - id: power-cut
    severity: error
    cause: The machine lost its power during an operation.
    remedy: Read `plasmatui sel NODE`, and check its power supply. When the power is stable, run the command again.
    seen: >-
      The BMC reports off while an operation waits for the boot, or nodes outside the operation went down at the same
      time.
    example:
      - node04 is off, although no operation has switched it off

  - id: first-boot-timeout
    severity: error
    cause: The installed system did not come up in time.
    remedy: >-
      Look at the console. Once a system runs again, `journalctl -b -1` shows what the failed boot waited for.
    seen: >-
      After the installation, neither a login prompt on the console nor SSH with the new host key appears within the
      limit.
    example:
      - The installed system did not come up within 15 minutes.

  - id: join-refused
    severity: error
    cause: The cluster refuses the new member.
    remedy: Check the cluster's name, its certificates and the clock of the node, and that no old member holds its name.
    seen: >-
      The unit that joins the cluster at the first boot logs that the leader refused, or the services never list the
      node.
    example:
      - 'node07: chainfire: 403 Forbidden: member exists'
