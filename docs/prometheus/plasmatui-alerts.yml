# Alerts on what an engine of plasmatui tells (`plasmatui help metrics`). For `rule_files` of Prometheus.
groups:
  - name: plasmatui-engine
    rules:
      - alert: PlasmatuiDown
        expr: up{job="plasmatui"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The engine of plasmatui on {{ $labels.instance }} does not answer
          description: "Nothing watches boots and BMCs there. `plasmatui engine status` and `journalctl --user -u plasmatui` say more."
      - alert: PlasmatuiJournalNotKept
        expr: plasmatui_engine_journal_ok == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: plasmatui keeps no journal
          description: "Steps that destroy data are not begun, and an engine that is restarted knows less. `plasmatui engine status` names the reason; look at the disk."
      - alert: PlasmatuiLoopLate
        expr: plasmatui_engine_loop_lag_p99_seconds > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The engine's loop is late by {{ $value | humanizeDuration }}
          description: Screens and timeouts suffer. Look at the host's load, and at plasmatui_log_lag_seconds for a flood.
      - alert: PlasmatuiLogBehind
        expr: plasmatui_log_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} log ({{ $labels.format }}) is read {{ $value | humanizeDuration }} behind
          description: What boots do is shown late. The Boot view names the source and why.
      - alert: PlasmatuiLogUnreadable
        expr: plasmatui_log_sources_failed > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A {{ $labels.kind }} log ({{ $labels.format }}) cannot be read
          description: One of two witnesses of each boot is missing. The Boot view names the source and why.
  - name: plasmatui-boots
    rules:
      - alert: PlasmatuiBootsStop
        expr: sum by (profile) (increase(plasmatui_boots_total{outcome="stopped"}[15m])) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} boots of {{ $labels.profile }} stopped within 15 minutes"
          description: When several stop at once it is most often the server, not the machines. `plasmatui nodes` and the Boot view name stage and cause.
      - alert: PlasmatuiInitrdSlow
        expr: |
          histogram_quantile(0.9, sum by (le, profile) (rate(plasmatui_boot_stage_seconds_bucket{stage="http-initrd"}[1h]))) > 240
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Initrds of {{ $labels.profile }} take {{ $value | humanizeDuration }}
          description: The network or the HTTP server is the bottleneck; boot fewer at once (policy.bandwidth, --parallel).
      - alert: PlasmatuiRogueDhcp
        expr: plasmatui_findings{finding="rogue-dhcp"} > 0
        labels: {severity: critical}
        annotations:
          summary: Another DHCP server answers machines
          description: "`plasmatui check --online --only dhcp-servers --dhcp-probe IFACE` names it."
  - name: plasmatui-bmcs
    rules:
      - alert: PlasmatuiBmcsGone
        expr: |
          plasmatui_bmcs{status="waiting"} / ignoring(status) sum without (status) (plasmatui_bmcs{status!="none"}) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the BMCs do not answer"
          description: The management network, or its switch. Consoles and power of these machines are out of reach.
      - alert: PlasmatuiBmcRefused
        expr: plasmatui_bmcs{status="refused"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} BMCs refuse us"
          description: A wrong password or a certificate that is not trusted; they are not tried again by themselves. `plasmatui nodes` names them.
  - name: plasmatui-operations
    rules:
      - alert: PlasmatuiOperationHeld
        expr: plasmatui_operations_held > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} operations wait for a person"
          description: "`plasmatui ops list`, then `plasmatui ops show NUMBER` says what must be decided."
      - alert: PlasmatuiOperationsFail
        expr: sum by (kind) (increase(plasmatui_operation_nodes_total{state="failed"}[30m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} nodes failed in {{ $labels.kind }} within 30 minutes"
          description: "`plasmatui ops list` shows which operations; plasmatui_operation_failures_total says why."
  - name: plasmatui-cluster
    rules:
      - alert: PlasmatuiError
        expr: plasmatui_errors > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize }} nodes have the error {{ $labels.finding }}"
          description: "`plasmatui health` names the nodes and the remedy."
      - alert: PlasmatuiQuorumLost
        expr: plasmatui_raft_healthy < plasmatui_raft_needed and plasmatui_raft_voters > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.group }} has lost its majority"
          description: "{{ $value | humanize }} voters are healthy. Writes stop. `plasmatui health` names the voters that are missing."
      - alert: PlasmatuiQuorumAtRisk
        expr: plasmatui_raft_healthy == plasmatui_raft_needed and plasmatui_raft_healthy < plasmatui_raft_voters
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One more lost voter breaks the majority of {{ $labels.group }}
          description: The guard refuses to disturb a voter until one is back. `plasmatui health` names it.
      - alert: PlasmatuiNoLeader
        expr: plasmatui_raft_voters > 0 and plasmatui_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.group }} has no leader that a majority names"
          description: Elections fail, or its members cannot be asked.
      - alert: PlasmatuiServiceFailed
        expr: plasmatui_services{health="failed"} > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has failed on {{ $value | humanize }} nodes"
          description: "`plasmatui health` names the nodes and what the service says."
      - alert: PlasmatuiCertificateEnded
        expr: plasmatui_findings{finding=~"certificate-expired|certificate-untrusted"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize }} nodes show a certificate that is not trusted ({{ $labels.finding }})"
          description: "`plasmatui certs status` names them, `plasmatui certs rotate` replaces them."
