# The cluster of the operator runbook: three control-plane nodes and two workers.
# `plasmatui help reference/inventory` describes every key; `plasmatui check` says what is wrong with it.

version: 1

cluster: {name: prod-cluster, domain: example.com, environment: prod}

networks:
  management:   {cidr: 10.0.10.0/24, vlan: 10}
  provisioning: {cidr: 10.0.100.0/24, vlan: 100, gateway: 10.0.100.1, dns: [10.0.100.1], pool: 10.0.100.100-10.0.100.200}
  production:   {cidr: 10.0.200.0/24, vlan: 200, gateway: 10.0.200.1}

pxe:
  server: 10.0.100.10
  interface: eth0
  http_port: 8080
  dhcp: kea                     # kea | dhcpd | dnsmasq | dnsmasq-proxy
  tftp: {engine: tftpd-hpa, root: /srv/tftp}
  assets: /var/lib/pxe-boot

logs:
  - {kind: dhcp, format: kea, file: /var/log/kea/kea-dhcp4.log}
  - {kind: tftp, format: tftpd-hpa, journal: tftpd-hpa.service}
  - {kind: http, format: nginx-access, file: /var/log/nginx/access.log}

# The password comes from the environment of whoever starts plasmatui; {file: PATH} and {command: [...]} work too.
bmc_defaults: {driver: ipmi, firmware: uefi, username: admin, password: {env: PLASMATUI_BMC_PASSWORD}}

ssh: {user: root, key: ~/.ssh/id_ed25519_provisioning}
flake: /srv/provisioning
policy: {parallel: 16, stagger: 2s, bandwidth: 1Gbit, consoles: always}

profiles:
  control-plane: {voter: true, services: [chainfire, flaredb, iam, plasmavmc, prismnet, flashdns, fiberlb, k8shost]}
  worker: {services: [plasmavmc, prismnet]}

nodes:
  # Control plane: reservations .50-.79, production .10-.19
  node01:
    profile: control-plane
    mac: "52:54:00:12:34:56"
    bmc: 10.0.10.50
    provisioning_ip: 10.0.100.50
    production_ip: 10.0.200.10
    rack: r1
    unit: 10
  node02:
    profile: control-plane
    mac: "52:54:00:12:34:57"
    bmc: 10.0.10.51
    provisioning_ip: 10.0.100.51
    production_ip: 10.0.200.11
    rack: r1
    unit: 12
  node03:
    profile: control-plane
    mac: "52:54:00:12:34:58"
    bmc: 10.0.10.52
    provisioning_ip: 10.0.100.52
    production_ip: 10.0.200.12
    rack: r1
    unit: 14

  # Workers: reservations .80-.99, production .20-.99. Their MACs are filled in when they are enrolled.
  worker[01-02]:
    profile: worker
    bmc: 10.0.10.60+
    provisioning_ip: 10.0.100.80+
    production_ip: 10.0.200.20+
    rack: r1
    unit: 20+
