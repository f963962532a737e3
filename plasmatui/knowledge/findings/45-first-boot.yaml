title: Reboot and first boot
about: Stages `reboot`, `disk-boot`, `first-boot`, `services-up`, `joining`.
findings:
  - id: rebooted-to-network
    severity: warning
    command: bootdev disk NODE
    cause: After the installation, the machine booted from the network again.
    remedy: 'Set the disk first: `plasmatui bootdev disk NODE`, or let the boot script exit for installed machines.'
    seen: >-
      After the installer ran, the machine restarted and fetched the network loader again instead of booting from its
      disk.
    example:
      - 'reboot: Restarting system'
      - iPXE initialising devices...ok

  - id: install-loop
    severity: error
    command: bootdev disk NODE --persistent
    cause: The machine boots the installer from the network again and again.
    remedy: >-
      Set the disk first: `plasmatui bootdev disk NODE --persistent`, and let the boot script exit for installed
      machines.
    seen: Three boots in a row start the installer from the network.
    example:
      - 'reboot: Restarting system'
      - iPXE initialising devices...ok
      - 'nixos login:'

  - id: first-boot-timeout
    severity: error
    cause: The installed system did not come up in time.
    remedy: Look at the console; boot the generation before, or the installer, and read `journalctl -b -1`.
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
