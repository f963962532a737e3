# Sections of the manual that were renamed or moved after a release: by page and former anchor, where each is now.
# Old alerts, tickets and users' flakes still point at them.
readme:
  when-another-tool-is-the-better-choice: readme#compared-with-other-tools
  try-it-on-a-vm: virtual-machines#virtual-machines
how-it-works:
  the-states-of-a-node: lifecycle#the-states-of-a-node
  the-jump-host-and-its-networks: how-it-works#the-management-host-and-its-networks
  which-ports-must-be-open: how-it-works#which-firewall-ports-must-be-open
  from-an-order-to-its-result: how-it-works#from-a-command-to-its-result
nixos:
  next-set-up-alerts: nixos#next-step
  what-you-did-before: nixos#equivalents-of-colmena-and-deploy-rs
real-rack:
  next-set-up-alerts: real-rack#next-step
  what-setup-looks-at: real-rack#what-setup-checks-on-this-host
bmcs:
  change-passwords: bmcs#change-bmc-passwords
drain:
  reboot: drain#rolling-reboot
erase:
  which-disks: erase#which-disks-are-erased
  how: erase#erase-methods
  when-it-does-not-finish: erase#if-the-erase-fails-or-is-cancelled
flake:
  use-modules-of-others: flake#use-third-party-modules
  change-a-network-card: flake#configure-a-network-interface
health:
  systems: health#check-systems-and-configuration-drift
  what-is-watched: health#what-is-monitored
hooks:
  be-told-of-faults: hooks#send-alerts-by-webhook-or-mail
  what-a-message-says: hooks#what-an-alert-says
  notice-that-the-watch-has-stopped: hooks#detect-that-monitoring-has-stopped
nodes:
  ask-many-nodes: nodes#run-a-command-on-many-nodes
  install-a-node-again: nodes#reinstall-a-node
power:
  boot-and-watch: power#boot-the-installer-a-rescue-image-or-an-iso
rooms:
  list-the-rooms: rooms#list-the-sites
second-day:
  what-follows-a-machine: second-day#what-moves-with-a-renamed-node
  update-every-night: second-day#run-unattended-updates-every-night
team:
  notes-locks-and-the-audit: team#notes-locks-and-the-audit-log
  several-hosts: team#high-availability-with-several-management-hosts
update:
  new-packages: update#get-new-packages-and-security-updates
  when-the-new-system-is-bad: update#automatic-rollback
  without-a-way-back: update#boot-loaders-that-cannot-roll-back
boots:
  while-an-order-waits: boots#while-an-operation-waits-for-a-boot
  from-files: boots#diagnose-a-boot-from-log-files
operations:
  two-orders-for-one-node: operations#two-operations-on-one-node
  faults-that-pass: operations#automatic-retries
repair:
  bring-back-nodes-that-fell-silent-together: repair#bring-back-nodes-that-became-unreachable-together
  find-out-why-a-node-restarts: restarts#find-out-why-a-node-restarts
  restart-automatically: restarts#restart-automatically
  finish-a-failed-installation: services#finish-a-failed-installation
  go-on-after-a-failed-operation: services#continue-after-a-failed-operation
  wait-for-other-work-on-a-node: services#wait-for-other-work-on-a-node
  fix-a-service-that-fails-its-health-check: services#fix-a-service-that-fails-its-health-check
  start-a-service-that-was-stopped: services#start-a-service-that-was-stopped
  fix-a-failed-unit: services#fix-a-failed-unit
  free-a-full-file-system: disks#free-a-full-file-system
  replace-a-drive-that-the-bmc-reports: disks#replace-a-drive-that-the-bmc-reports
  replace-a-mirrors-disk: disks#replace-a-mirrors-disk
  a-new-board-or-card: repair#replace-a-mainboard-or-nic
symptoms:
  an-order-is-refused-or-does-not-go-on: symptoms#an-operation-is-refused-or-stuck
boot-service:
  ports-that-block: boot-service#switch-ports-that-spanning-tree-blocks
  where-serve-gives-out-addresses: boot-service#as-the-dhcp-server
  beside-a-router: boot-service#as-a-dhcp-proxy
  mac-addresses-are-learnt: boot-service#mac-address-discovery
pxe:
  beside-a-router: pxe#as-a-dhcp-proxy
  good-to-know: pxe#dhcp-relays-reservations-and-firewalls
virtual-media:
  what-an-order-does: virtual-media#how-the-node-boots
extending:
  add-a-cause-or-a-reason-against-an-act: extending#add-a-cause-or-a-hazard
  add-an-action-of-the-screen: extending#add-an-action-of-the-tui
testing:
  the-generated-system-booted-from-its-disks: testing#what-it-was-tested-on
  what-only-more-runs: testing#tiers
rented:
  next-set-up-alerts: rented#next-step
  what-is-checked-before-the-wipe: network-trial#what-is-checked-before-the-wipe
diagnosis:
  reasons-against-an-act: diagnosis#what-blocks-an-action
virtual-machines:
  next-set-up-alerts: virtual-machines#next-step
without-bmc:
  next-set-up-alerts: without-bmc#next-step
