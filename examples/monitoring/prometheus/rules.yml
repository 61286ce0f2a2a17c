groups:
  - name: mini
    rules:
      - alert: MiniProblem
        # Without the instance, so that a new leader doesn't begin a new alert.
        expr: max by (kind, name, problem) (max_over_time(mini_problem[1m]))
        for: 3m
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }} has a problem ({{ $labels.problem }}); run minictl doctor"
      - alert: MiniHostProblem
        expr: max_over_time(mini_host_problem[1m])
        for: 3m
        annotations:
          summary: "{{ $labels.instance }} {{ $labels.container }}{{ $labels.service }} has a problem ({{ $labels.problem }}); run minictl doctor there"
      - alert: MiniNoLeader
        expr: absent(mini_raft_is_leader == 1)
        for: 1m
      - alert: MiniNodeDisconnected
        expr: up{job="mini"} == 0 or mini_node_connected == 0
        for: 2m
      - alert: MiniNodeCertificateExpires
        expr: mini_node_certificate_end_seconds - time() < 14 * 86400
