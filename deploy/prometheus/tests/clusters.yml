# `promtool test rules`: each cluster is judged alone, whatever another cluster in the same Prometheus does.
rule_files:
  - ../rules.yml
  - ../alerts.yml
evaluation_interval: 15s
tests:
  - name: mainnet has no leader; testnet is well
    interval: 15s
    input_series:
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-1"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-2"}', values: '0x80' }
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-3"}', values: '0x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-1"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-2"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-3"}', values: '1x80' }
      - { series: 'interlock_members{role="voter",cluster="mainnet",instance="main-1"}', values: '3x80' }
      - { series: 'interlock_members{role="voter",cluster="testnet",instance="test-1"}', values: '3x80' }
      - { series: 'interlock_has_leader{cluster="mainnet",instance="main-1"}', values: '0x80' }
      - { series: 'interlock_has_leader{cluster="testnet",instance="test-1"}', values: '1x80' }
    alert_rule_test:
      - eval_time: 10m
        alertname: InterlockNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, cluster: mainnet }
            exp_annotations: { summary: "No leader: no key can sign", runbook_url: docs/operating/alerts/InterlockNoLeader.md }
  - name: all nodes of mainnet are down; testnet is well
    interval: 15s
    input_series:
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-1"}', values: '1x8 0x80' }
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-2"}', values: '1x8 0x80' }
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-3"}', values: '1x8 0x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-1"}', values: '1x88' }
      - { series: 'interlock_has_leader{cluster="mainnet",instance="main-1"}', values: '1x8 stale' }
      - { series: 'interlock_has_leader{cluster="testnet",instance="test-1"}', values: '1x88' }
    alert_rule_test:
      - { eval_time: 2m, alertname: InterlockNoLeader, exp_alerts: [] }
      - eval_time: 3m
        alertname: InterlockNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, cluster: mainnet }
            exp_annotations: { summary: "No leader: no key can sign", runbook_url: docs/operating/alerts/InterlockNoLeader.md }
  - name: one of three nodes of mainnet is down; testnet is well
    interval: 15s
    input_series:
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-1"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-2"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="mainnet",instance="main-3"}', values: '0x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-1"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-2"}', values: '1x80' }
      - { series: 'up{job="interlock",cluster="testnet",instance="test-3"}', values: '1x80' }
      - { series: 'interlock_members{role="voter",cluster="mainnet",instance="main-1"}', values: '3x80' }
      - { series: 'interlock_members{role="voter",cluster="testnet",instance="test-1"}', values: '3x80' }
      - { series: 'interlock_voters_reachable{cluster="testnet",instance="test-1"}', values: '3x80' }
    alert_rule_test:
      - eval_time: 10m
        alertname: InterlockMajorityAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, cluster: mainnet }
            exp_annotations: { summary: "One more failure stops all keys. Guard nodes that work: 2", runbook_url: docs/operating/alerts/InterlockMajorityAtRisk.md }
  # A node without `listen.https`: Prometheus cannot read it, but the leader hears it.
  - name: a node that only Prometheus does not reach
    interval: 15s
    input_series:
      - { series: 'up{job="interlock",instance="guard-1:7403"}', values: '1x40' }
      - { series: 'up{job="interlock",instance="guard-2:7403"}', values: '1x40' }
      - { series: 'up{job="interlock",instance="guard-4:7403"}', values: '0x40' }
      - { series: 'interlock_members{job="interlock",role="voter",instance="guard-1:7403"}', values: '3x40' }
      - { series: 'interlock_members{job="interlock",role="voter",instance="guard-2:7403"}', values: '3x40' }
      - { series: 'interlock_voters_reachable{job="interlock",instance="guard-2:7403"}', values: '3x20 2x20' }
    alert_rule_test:
      - { eval_time: 5m, alertname: InterlockMajorityAtRisk, exp_alerts: [] }
      - eval_time: 8m
        alertname: InterlockMajorityAtRisk
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "One more failure stops all keys. Guard nodes that work: 2", runbook_url: docs/operating/alerts/InterlockMajorityAtRisk.md }
  - name: a young cluster beside an old one
    interval: 15s
    input_series:
      - { series: 'interlock_problem{kind="node_behind",severity="warning",about="guard node 2",cluster="testnet"}', values: '1x80' }
    alert_rule_test:
      - eval_time: 15m
        alertname: InterlockNodeBehind
        exp_alerts:
          - exp_labels: { severity: warning, cluster: testnet, about: guard node 2 }
            exp_annotations: { summary: "guard node 2 is behind the log", runbook_url: docs/operating/alerts/InterlockNodeBehind.md }
  - name: the key is called val in both clusters, as in the guide
    interval: 15s
    input_series:
      - { series: 'interlock_key_height{key="val",cluster="mainnet",instance="main-1"}', values: '20000000x200' }
      - { series: 'interlock_key_height{key="val",cluster="testnet",instance="test-1"}', values: '5+1x200' }
      - { series: 'interlock_problem{kind="not_voting",severity="critical",about="key val",cluster="mainnet"}', values: '_x10 1x189' }
    alert_rule_test:
      - eval_time: 45m
        alertname: InterlockHeightStands
        exp_alerts:
          - exp_labels: { severity: critical, cluster: mainnet, key: val }
            exp_annotations: { summary: "No new height for val in 30 minutes", runbook_url: docs/operating/alerts/InterlockHeightStands.md }
      - { eval_time: 2m, alertname: InterlockNotVoting, exp_alerts: [] }
      - eval_time: 5m
        alertname: InterlockNotVoting
        exp_alerts:
          - exp_labels: { severity: critical, cluster: mainnet, about: key val }
            exp_annotations: { summary: "key val: the chain goes on without its signatures", runbook_url: docs/operating/alerts/InterlockNotVoting.md }
  - name: two clusters without a label, or a signer with the label of another cluster
    interval: 15s
    input_series:
      - { series: 'interlock_cluster_info{cluster_id="4f1e",instance="main-1"}', values: '1x80' }
      - { series: 'interlock_cluster_info{cluster_id="4f1e",instance="main-2"}', values: '1x80' }
      - { series: 'interlock_cluster_info{cluster_id="9c41",instance="test-1"}', values: '1x80' }
      - { series: 'interlock_cluster_info{cluster_id="77aa",cluster="third",instance="third-1"}', values: '1x80' }
      - { series: 'interlock_signer_cluster_info{cluster_id="77aa",cluster="third",instance="alpha"}', values: '1x80' }
      - { series: 'interlock_cluster_info{cluster_id="55bb",cluster="fourth",instance="fourth-1"}', values: '1x80' }
      - { series: 'interlock_signer_cluster_info{cluster_id="77aa",cluster="fourth",instance="beta"}', values: '1x80' }
    alert_rule_test:
      - { eval_time: 5m, alertname: InterlockClustersMixed, exp_alerts: [] }
      - eval_time: 15m
        alertname: InterlockClustersMixed
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "2 guard clusters have the same label `cluster`: an outage of one can stay hidden", runbook_url: docs/operating/alerts/InterlockClustersMixed.md }
          - exp_labels: { severity: warning, cluster: fourth }
            exp_annotations: { summary: "2 guard clusters have the same label `cluster`: an outage of one can stay hidden", runbook_url: docs/operating/alerts/InterlockClustersMixed.md }
