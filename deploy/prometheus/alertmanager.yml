# An example for Alertmanager 0.25 or later: one outage is one page. Many alerts describe the same outage, so the pager gets
# only the incidents, and the loss of the leader that would report them.
route:
  receiver: chat
  # An incident that gets worse has a new `paged_at_ms`. Without that label, it would only add to an open alert.
  group_by: [cluster, alertname, about, paged_at_ms]
  routes:
    - receiver: pager
      matchers: ['alertname =~ "InterlockIncident|InterlockNoLeader"', 'severity = "critical"']
      group_wait: 5s
      group_interval: 30s
receivers:
  - name: pager
    pagerduty_configs: [{ routing_key_file: /etc/prometheus/pagerduty.key, severity: critical }]
  # All other alerts. Add your own, such as `slack_configs`.
  - name: chat
