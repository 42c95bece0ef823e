# Prometheus alerting rules for `apexkv proxy --listen-admin`. The name of the proxies' scrape job must not contain `apexkv`, or
# alerts.yaml takes them for nodes.
groups:
  - name: apexkv-proxy
    rules:
      - alert: ApexKVProxyHasNoLeader
        expr: apexkv_proxy_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "The proxy {{ $labels.instance }} reaches no leader, and refuses connections: read its log" }
      - alert: ApexKVProxyClosesConnections
        expr: increase(apexkv_proxy_closes_total{reason!="application"}[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "The proxy {{ $labels.instance }} has closed connections: its log names the remedy" }
      - alert: ApexKVProxyCannotResume
        expr: apexkv_proxy_relays_plainly == 1 or apexkv_proxy_relayed_connections > 0
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "Connections of the proxy {{ $labels.instance }} end with their node: finish the upgrade, and reconnect" }
