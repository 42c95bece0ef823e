# Prometheus alerting rules for `apexkv proxy --listen-admin`. The name of the proxies' scrape job must not contain `apexkv`, or
# alerts.yaml takes them for nodes.
groups:
  - name: apexkv-proxy
    rules:
      - alert: ApexKVProxyDown
        expr: up == 0 and on (job, instance) last_over_time(apexkv_proxy_has_leader[1d])
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "The proxy {{ $labels.instance }} does not answer, so its applications have no store: start it" }
      - alert: ApexKVProxyHasNoLeader
        expr: apexkv_proxy_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "The proxy {{ $labels.instance }} reaches no leader, and refuses connections: read its log" }
      - alert: ApexKVProxyClosesConnections
        expr: increase(apexkv_proxy_closes_total{reason!~"application|drain"}[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "The proxy {{ $labels.instance }} has closed connections: its log names the remedy" }
      - alert: ApexKVProxyMissesMember
        expr: apexkv_proxy_unreachable_members > 0 and apexkv_proxy_has_leader == 1
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "The proxy {{ $labels.instance }} cannot reach a member, which may lead next: its log names the member" }
      - alert: ApexKVProxyHasNoEndpoint
        expr: apexkv_proxy_reachable_endpoints == 0 and apexkv_proxy_has_leader == 1
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "The proxy {{ $labels.instance }} will find no node after a restart: correct its --endpoints" }
      - alert: ApexKVProxyCannotResume
        expr: apexkv_proxy_relays_plainly == 1 or apexkv_proxy_relayed_connections > 0
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "Connections of the proxy {{ $labels.instance }} end with their node: finish the upgrade, and reconnect" }
