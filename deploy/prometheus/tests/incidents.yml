# `promtool test rules`: incidents, announced work, and the rules for all other kinds.
rule_files:
  - ../alerts.yml
evaluation_interval: 1m
tests:
  - name: an incident outlasts an election, and a node that is cut off does not keep it open
    interval: 1m
    input_series:
      - { series: 'interlock_is_leader{instance="a"}', values: '1 1 0x8' }
      - { series: 'interlock_is_leader{instance="b"}', values: '0 0 0 1x7' }
      - { series: 'interlock_has_leader{instance="a"}', values: '1 1 0x8' }
      - { series: 'interlock_has_leader{instance="b"}', values: '1 1 0 1x7' }
      - { series: 'interlock_incident{kind="jailed",severity="critical",about="key val",instance="a"}', values: '1x10' }
      - { series: 'interlock_incident{kind="jailed",severity="critical",about="key val",instance="b"}', values: '1x4 stale' }
    alert_rule_test:
      - eval_time: 2m
        alertname: InterlockIncident
        exp_alerts:
          - exp_labels: { severity: critical, about: key val, kind: jailed }
            exp_annotations: { summary: "key val: an incident that began with jailed", runbook_url: docs/operating/alerts/InterlockIncident.md }
      - { eval_time: 5m, alertname: InterlockIncident, exp_alerts: [] }
  - name: a node that is cut off pages for no ended incident while a scrape of the leader fails
    interval: 1m
    input_series:
      - { series: 'interlock_is_leader{instance="a"}', values: '1 1 stale 1' }
      - { series: 'interlock_has_leader{instance="a"}', values: '1 1 stale 1' }
      - { series: 'interlock_is_leader{instance="b"}', values: '0x3' }
      - { series: 'interlock_has_leader{instance="b"}', values: '0x3' }
      - { series: 'interlock_incident{kind="frozen",severity="critical",about="key val",instance="b"}', values: '1x3' }
    alert_rule_test:
      - { eval_time: 2m, alertname: InterlockIncident, exp_alerts: [] }
  - name: failed scrapes end no incident, but the removal of its cluster does
    interval: 1m
    input_series:
      - { series: 'up{job="interlock",cluster="c",instance="a"}', values: '1 1 0x7 stale' }
      - { series: 'interlock_is_leader{cluster="c",instance="a"}', values: '1 1 stale' }
      - { series: 'interlock_has_leader{cluster="c",instance="a"}', values: '1 1 stale' }
      - { series: 'interlock_incident{cluster="c",kind="frozen",severity="critical",about="key val",instance="a"}', values: '1 1 stale' }
    alert_rule_test:
      - eval_time: 9m
        alertname: InterlockIncident
        exp_alerts:
          - exp_labels: { cluster: c, severity: critical, about: key val, kind: frozen }
            exp_annotations: { summary: "key val: an incident that began with frozen", runbook_url: docs/operating/alerts/InterlockIncident.md }
      - { eval_time: 10m, alertname: InterlockIncident, exp_alerts: [] }
  - name: announced work fires nothing until it ends
    interval: 1m
    input_series:
      - { series: 'interlock_has_leader{instance="a"}', values: '1x50' }
      - { series: 'interlock_keys{state="frozen",instance="a"}', values: '1x50' }
      - { series: 'interlock_keys_announced{trouble="frozen",instance="a"}', values: '1x40 0x9' }
      - { series: 'interlock_keys_in_trouble{trouble="holder_gone",instance="a"}', values: '2x50' }
      - { series: 'interlock_keys_announced{trouble="holder_gone",instance="a"}', values: '2x40 1x9' }
      - { series: 'interlock_key_height{key="val",instance="a"}', values: '7x50' }
      - { series: 'interlock_problem{kind="not_voting",severity="critical",about="key val"}', values: '1x50' }
      - { series: 'interlock_problem_announced{kind="not_voting",severity="critical",about="key val"}', values: '1x40 stale' }
      - { series: 'interlock_problem{kind="silent",severity="critical",about="key val",instance="a"}', values: '1x50' }
      - { series: 'interlock_problem_announced{kind="silent",severity="critical",about="key val",instance="a"}', values: '1x40 stale' }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 40m, exp_samples: [] }
      - { expr: 'count(ALERTS{alertstate="firing"})', eval_time: 50m, exp_samples: [{ labels: '{}', value: 5 }] }
  - name: kinds without a rule of their own
    interval: 1m
    input_series:
      - { series: 'interlock_problem{kind="jail_near",severity="warning",about="key val",page="InterlockJailNear"}', values: '1x9' }
      - { series: 'interlock_problem{kind="jail_near",severity="critical",about="key other",page="InterlockJailNear"}', values: '1x9' }
      - { series: 'interlock_advice{kind="old_rules",severity="advice",about="guard cluster"}', values: '1x70' }
    alert_rule_test:
      - eval_time: 2m
        alertname: InterlockProblem
        exp_alerts:
          - exp_labels: { severity: warning, about: key val, kind: jail_near, page: InterlockJailNear }
            exp_annotations: { summary: "key val: jail_near", runbook_url: docs/operating/alerts/InterlockProblem.md }
      - eval_time: 61m
        alertname: InterlockAdvice
        exp_alerts:
          - exp_labels: { severity: info, kind: old_rules }
            exp_annotations: { summary: "There is advice: old_rules", runbook_url: docs/operating/alerts/InterlockAdvice.md }
