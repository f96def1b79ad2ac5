# `promtool test rules`: each alert fires when it should, with its labels, and is silent when all is well.
rule_files:
  - ../rules.yml
  - ../alerts.yml
evaluation_interval: 15s
tests:
  - name: all is well
    interval: 15s
    input_series:
      - { series: 'up{job="interlock",instance="a"}', values: '1x200' }
      - { series: 'up{job="interlock",instance="b"}', values: '1x200' }
      - { series: 'up{job="interlock",instance="c"}', values: '1x200' }
      - { series: 'interlock_has_leader{instance="a"}', values: '1x200' }
      - { series: 'interlock_members{role="voter",instance="a"}', values: '3x200' }
      - { series: 'interlock_state_trusted{instance="a"}', values: '1x200' }
      - { series: 'interlock_alarms{instance="a"}', values: '0x200' }
      - { series: 'interlock_key_height{key="val",instance="a"}', values: '5+1x200' }
      - { series: 'interlock_keys{state="active",instance="a"}', values: '1x200' }
      - { series: 'interlock_data_free_bytes{instance="a"}', values: '9e9x200' }
      - { series: 'interlock_certificate_expires_in_seconds{certificate="node",instance="a"}', values: '9e6x200' }
      - { series: 'interlock_signer_certificate_expires_in_seconds{signer="alpha",instance="a"}', values: '9e6x200' }
    alert_rule_test:
      - { eval_time: 45m, alertname: InterlockNoLeader, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockNodeDown, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockMajorityAtRisk, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockStateInDoubt, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockAlarm, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockHeightStands, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockDiskAlmostFull, exp_alerts: [] }
      - { eval_time: 45m, alertname: InterlockCertificateExpires, exp_alerts: [] }
  - name: the cluster
    interval: 15s
    input_series:
      - { series: 'up{job="interlock",instance="a"}', values: '1x200' }
      - { series: 'up{job="interlock",instance="b"}', values: '1x200' }
      - { series: 'up{job="interlock",instance="c"}', values: '1x20 0x180' }
      - { series: 'interlock_members{role="voter",instance="a"}', values: '3x200' }
      - { series: 'interlock_has_leader{instance="a"}', values: '1x20 0x180' }
      - { series: 'interlock_has_leader{instance="b"}', values: '1x20 0x180' }
      - { series: 'interlock_leader_changes_seen_total{instance="a"}', values: '1x20 2+1x180' }
      - { series: 'interlock_state_trusted{instance="a"}', values: '1x20 0x180' }
      - { series: 'interlock_problem{kind="node_behind",severity="warning",about="guard node 2"}', values: '1x200' }
    alert_rule_test:
      - { eval_time: 5m, alertname: InterlockNoLeader, exp_alerts: [] }
      - eval_time: 6m
        alertname: InterlockNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "No leader: no key can sign", runbook_url: docs/operating/alerts/InterlockNoLeader.md }
      - eval_time: 8m
        alertname: InterlockNodeDown
        exp_alerts:
          - exp_labels: { severity: warning, job: interlock, instance: c }
            exp_annotations: { summary: "Guard node c does not answer", runbook_url: docs/operating/alerts/InterlockNodeDown.md }
      - eval_time: 9m
        alertname: InterlockMajorityAtRisk
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "One more failure stops all keys. Guard nodes that work: 2", runbook_url: docs/operating/alerts/InterlockMajorityAtRisk.md }
      - eval_time: 20m
        alertname: InterlockLeaderChangesOften
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "The leader changed 60 times in 15 minutes", runbook_url: docs/operating/alerts/InterlockLeaderChangesOften.md }
      - eval_time: 8m
        alertname: InterlockStateInDoubt
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations: { summary: "The state of a is unconfirmed: it answers no requests", runbook_url: docs/operating/alerts/InterlockStateInDoubt.md }
      - eval_time: 20m
        alertname: InterlockNodeBehind
        exp_alerts:
          - exp_labels: { severity: warning, about: guard node 2 }
            exp_annotations: { summary: "guard node 2 is behind the log", runbook_url: docs/operating/alerts/InterlockNodeBehind.md }
  - name: nobody is scraped
    interval: 15s
    alert_rule_test:
      - eval_time: 5m
        alertname: InterlockNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "No leader: no key can sign", runbook_url: docs/operating/alerts/InterlockNoLeader.md }
  - name: versions
    interval: 4m
    input_series:
      - { series: 'interlock_build_info{version="1",instance="a"}', values: '1x400' }
      - { series: 'interlock_build_info{version="2",instance="b"}', values: '1x400' }
    alert_rule_test:
      - { eval_time: 23h, alertname: InterlockVersionsDiffer, exp_alerts: [] }
      - eval_time: 25h
        alertname: InterlockVersionsDiffer
        exp_alerts:
          - exp_labels: { severity: info }
            exp_annotations: { summary: "Guard nodes run different versions", runbook_url: docs/operating/alerts/InterlockVersionsDiffer.md }
  - name: keys
    interval: 15s
    input_series:
      - { series: 'interlock_alarms{instance="a"}', values: '0x20 2x380' }
      - { series: 'interlock_alarms{instance="b"}', values: '0x400' }
      - { series: 'interlock_keys_in_trouble{trouble="holder_gone",instance="a"}', values: '0x20 3x380' }
      - { series: 'interlock_keys_in_trouble{trouble="no_standby",instance="a"}', values: '4x400' }
      - { series: 'interlock_keys_in_trouble{trouble="paused",instance="a"}', values: '5x400' }
      - { series: 'interlock_keys{state="frozen",instance="a"}', values: '1x400' }
      - { series: 'interlock_keys{state="active",instance="a"}', values: '1x400' }
      - { series: 'interlock_key_height{key="val",instance="a"}', values: '7x400' }
      - { series: 'interlock_key_height{key="new",instance="a"}', values: '0x400' }
      - { series: 'interlock_failovers_total{cause="session_closed",instance="a"}', values: '0x20 1+1x380' }
      - { series: 'interlock_refusals_total{rule="R11",name="NoConflict",instance="a"}', values: '0x20 1x380' }
    alert_rule_test:
      - { eval_time: 4m, alertname: InterlockAlarm, exp_alerts: [] }
      - eval_time: 6m
        alertname: InterlockAlarm
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "Keys that need an operator: 2", runbook_url: docs/operating/alerts/InterlockAlarm.md }
      - eval_time: 8m
        alertname: InterlockHolderInTrouble
        exp_alerts:
          - exp_labels: { severity: critical, trouble: holder_gone }
            exp_annotations: { summary: "Keys that cannot sign (holder_gone): 3", runbook_url: docs/operating/alerts/InterlockHolderInTrouble.md }
      - eval_time: 8m
        alertname: InterlockNoStandby
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Keys without a ready standby: 4", runbook_url: docs/operating/alerts/InterlockNoStandby.md }
      - { eval_time: 30m, alertname: InterlockAutomationPaused, exp_alerts: [] }
      - eval_time: 70m
        alertname: InterlockAutomationPaused
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Keys whose automatic failover is paused: 5", runbook_url: docs/operating/alerts/InterlockAutomationPaused.md }
      - eval_time: 8m
        alertname: InterlockKeyStopped
        exp_alerts:
          - exp_labels: { severity: critical, state: frozen }
            exp_annotations: { summary: "Keys that are frozen and do not sign: 1", runbook_url: docs/operating/alerts/InterlockKeyStopped.md }
      - eval_time: 40m
        alertname: InterlockHeightStands
        exp_alerts:
          - exp_labels: { severity: critical, key: val }
            exp_annotations: { summary: "No new height for val in 30 minutes", runbook_url: docs/operating/alerts/InterlockHeightStands.md }
      - eval_time: 8m
        alertname: InterlockFailover
        exp_alerts:
          - exp_labels: { severity: info, cause: session_closed }
            exp_annotations: { summary: "Automatic failover: session_closed", runbook_url: docs/operating/alerts/InterlockFailover.md }
      - eval_time: 8m
        alertname: InterlockDoubleSignRefused
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "A double sign was refused", runbook_url: docs/operating/alerts/InterlockDoubleSignRefused.md }
  - name: double signs with shared keys
    interval: 15s
    input_series:
      - { series: 'interlock_refusals_total{rule="R11",name="NoConflict",instance="a"}', values: '0x20 1+1x380' }
      - { series: 'interlock_refusals_total{rule="R11",name="NoConflict",instance="b"}', values: '3x200 4x200' }
      - { series: 'interlock_shared_conflicts_total{instance="a"}', values: '0x20 1+1x380' }
      - { series: 'interlock_shared_conflicts_total{instance="b"}', values: '3x400' }
      - { series: 'interlock_signer_refusals_total{rule="S7",name="Conflict",instance="s"}', values: '0+1x400' }
      - { series: 'eth2_slashingprotection_permitted_signings_total{instance="s"}', values: '0+5x400' }
    alert_rule_test:
      - { eval_time: 30m, alertname: InterlockDoubleSignRefused, exp_alerts: [] }
      # Another key, on the other guard node.
      - eval_time: 55m
        alertname: InterlockDoubleSignRefused
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "A double sign was refused", runbook_url: docs/operating/alerts/InterlockDoubleSignRefused.md }
  - name: double signs with shared keys after one with a lease
    # No divisor of the times below: what is extrapolated to them must not count.
    interval: 14s
    input_series:
      - { series: 'interlock_refusals_total{rule="R11",name="NoConflict",instance="a"}', values: '3+0x129 3+10x300' }
      - { series: 'interlock_shared_conflicts_total{instance="a"}', values: '0+0x129 0+10x300' }
    alert_rule_test:
      - { eval_time: 33m, alertname: InterlockDoubleSignRefused, exp_alerts: [] }
      - { eval_time: 40m, alertname: InterlockDoubleSignRefused, exp_alerts: [] }
  - name: failovers often
    interval: 15s
    input_series:
      - { series: 'interlock_keys{state="active",instance="a"}', values: '10x400' }
      - { series: 'interlock_failovers_total{cause="session_closed",instance="a"}', values: '0x100 100x300' }
    alert_rule_test:
      - { eval_time: 20m, alertname: InterlockFailoversOften, exp_alerts: [] }
      - eval_time: 70m
        alertname: InterlockFailoversOften
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "10 automatic failovers per key in 1 hour", runbook_url: docs/operating/alerts/InterlockFailoversOften.md }
  - name: speed and machines
    interval: 15s
    input_series:
      - { series: 'interlock_approval_duration_seconds_bucket{le="0.5",instance="a"}', values: '0+0x400' }
      - { series: 'interlock_approval_duration_seconds_bucket{le="1",instance="a"}', values: '0+10x400' }
      - { series: 'interlock_approval_duration_seconds_bucket{le="+Inf",instance="a"}', values: '0+10x400' }
      - { series: 'interlock_wal_fsync_duration_seconds_bucket{le="0.1",instance="a"}', values: '0+0x400' }
      - { series: 'interlock_wal_fsync_duration_seconds_bucket{le="0.2",instance="a"}', values: '0+10x400' }
      - { series: 'interlock_wal_fsync_duration_seconds_bucket{le="+Inf",instance="a"}', values: '0+10x400' }
      - { series: 'interlock_approvals_total{outcome="unknown",instance="a"}', values: '0+10x400' }
      - { series: 'interlock_proposals_pending{instance="a"}', values: '20000x400' }
      - { series: 'interlock_problem{kind="disk_almost_full",severity="critical",about="guard node 1"}', values: '1x400' }
      - { series: 'interlock_problem{kind="certificate_expires",severity="critical",about="guard node 1"}', values: '1x400' }
      - { series: 'interlock_problem{kind="certificate_expires",severity="warning",about="signer alpha"}', values: '1x400' }
      - { series: 'interlock_problem{kind="token_expires",severity="warning",about="signer alpha"}', values: '1x400' }
      - { series: 'interlock_certificate_files_wrong{instance="a"}', values: '0x20 1x380' }
      - { series: 'interlock_certificate_files_wrong{instance="b"}', values: '0x400' }
      - { series: 'process_open_fds{job="interlock",instance="a"}', values: '900x400' }
      - { series: 'process_max_fds{job="interlock",instance="a"}', values: '1000x400' }
      - { series: 'interlock_webhook_messages_total{outcome="given_up",instance="a"}', values: '0x20 1x380' }
      - { series: 'interlock_webhook_alarms_undelivered{instance="a"}', values: '0x20 1x380' }
      - { series: 'interlock_webhook_alarms_undelivered{instance="b"}', values: '0x400' }
    alert_rule_test:
      - eval_time: 15m
        alertname: InterlockApprovalsSlow
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Approvals are slow: p99 is 995ms", runbook_url: docs/operating/alerts/InterlockApprovalsSlow.md }
      - eval_time: 20m
        alertname: InterlockSyncSlow
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: "fsync on a is slow: p99 is 199ms", runbook_url: docs/operating/alerts/InterlockSyncSlow.md }
      - eval_time: 15m
        alertname: InterlockApprovalsUnknown
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Approvals have an unknown outcome", runbook_url: docs/operating/alerts/InterlockApprovalsUnknown.md }
      - eval_time: 15m
        alertname: InterlockProposalsPileUp
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "20k requests wait for the leader", runbook_url: docs/operating/alerts/InterlockProposalsPileUp.md }
      - eval_time: 15m
        alertname: InterlockDiskAlmostFull
        exp_alerts:
          - exp_labels: { severity: critical, about: guard node 1 }
            exp_annotations: { summary: "guard node 1: its disk is almost full", runbook_url: docs/operating/alerts/InterlockDiskAlmostFull.md }
      - eval_time: 70m
        alertname: InterlockCertificateExpires
        exp_alerts:
          - exp_labels: { severity: critical, about: guard node 1 }
            exp_annotations: { summary: "guard node 1: a certificate expires soon", runbook_url: docs/operating/alerts/InterlockCertificateExpires.md }
          - exp_labels: { severity: warning, about: signer alpha }
            exp_annotations: { summary: "signer alpha: a certificate expires soon", runbook_url: docs/operating/alerts/InterlockCertificateExpires.md }
      - eval_time: 70m
        alertname: InterlockTokenExpires
        exp_alerts:
          - exp_labels: { severity: warning, about: signer alpha }
            exp_annotations: { summary: "signer alpha: the token for its key store expires soon", runbook_url: docs/operating/alerts/InterlockTokenExpires.md }
      - { eval_time: 12m, alertname: InterlockCertificateFilesWrong, exp_alerts: [] }
      - eval_time: 20m
        alertname: InterlockCertificateFilesWrong
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: "a cannot use its new certificate files", runbook_url: docs/operating/alerts/InterlockCertificateFilesWrong.md }
      - eval_time: 15m
        alertname: InterlockFilesRunOut
        exp_alerts:
          - exp_labels: { severity: warning, job: interlock, instance: a }
            exp_annotations: { summary: "a has most of its file descriptors open", runbook_url: docs/operating/alerts/InterlockFilesRunOut.md }
      - eval_time: 15m
        alertname: InterlockWebhookFails
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "Alarms did not reach the webhook", runbook_url: docs/operating/alerts/InterlockWebhookFails.md }
      - eval_time: 15m
        alertname: InterlockAlarmNotDelivered
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "Alarms did not reach the webhook: see `interlock events`", runbook_url: docs/operating/alerts/InterlockAlarmNotDelivered.md }
  - name: signers that are well
    interval: 15s
    input_series:
      - { series: 'interlock_signer_guard_connected{node="1",instance="s"}', values: '0x200' }
      - { series: 'interlock_signer_guard_connected{node="2",instance="s"}', values: '1x200' }
      - { series: 'interlock_signer_node_connected{key="val",instance="s"}', values: '0x200' }
      - { series: 'interlock_signer_requests_total{outcome="no_lease",instance="s"}', values: '0+10x200' }
      - { series: 'interlock_signer_refusals_total{rule="S7",name="Below",instance="s"}', values: '0+1x200' }
      - { series: 'interlock_signer_certificate_files_wrong{instance="s"}', values: '0x200' }
      - { series: 'interlock_signer_keys_missing{instance="s"}', values: '0x200' }
    alert_rule_test:
      - { eval_time: 30m, alertname: InterlockSignerWithoutGuard, exp_alerts: [] }
      - { eval_time: 30m, alertname: InterlockSignerWithoutNode, exp_alerts: [] }
      - { eval_time: 30m, alertname: InterlockSignRequestsFail, exp_alerts: [] }
      - { eval_time: 30m, alertname: InterlockDoubleSignRefused, exp_alerts: [] }
      - { eval_time: 30m, alertname: InterlockCertificateFilesWrong, exp_alerts: [] }
      - { eval_time: 30m, alertname: InterlockKeysMissing, exp_alerts: [] }
  - name: signers in trouble
    interval: 15s
    input_series:
      - { series: 'interlock_signer_guard_connected{node="1",instance="s"}', values: '0x200' }
      - { series: 'interlock_signer_guard_connected{node="2",instance="s"}', values: '0x200' }
      - { series: 'interlock_signer_node_connected{key="val",instance="s"}', values: '0x200' }
      - { series: 'interlock_signer_node_connected{key="other",instance="s"}', values: '1x200' }
      - { series: 'interlock_signer_requests_total{outcome="unavailable",instance="s"}', values: '0+1x200' }
      - { series: 'interlock_signer_share_requests_total{cosigner="beta",outcome="timeout",instance="s"}', values: '0+1x200' }
      - { series: 'interlock_signer_share_requests_total{cosigner="gamma",outcome="signed",instance="s"}', values: '0+1x200' }
      - { series: 'interlock_signer_share_requests_total{cosigner="gamma",outcome="invalid",instance="s"}', values: '0+1x200' }
      - { series: 'interlock_signer_refusals_total{rule="S7",name="Conflict",instance="s"}', values: '0x20 1x180' }
      - { series: 'interlock_signer_certificate_files_wrong{instance="s"}', values: '1x200' }
      - { series: 'interlock_signer_keys_missing{instance="s"}', values: '3x200' }
      - { series: 'interlock_signer_signature_duration_seconds_bucket{le="0.5",instance="s"}', values: '0+0x200' }
      - { series: 'interlock_signer_signature_duration_seconds_bucket{le="1",instance="s"}', values: '0+10x200' }
      - { series: 'interlock_signer_signature_duration_seconds_bucket{le="+Inf",instance="s"}', values: '0+10x200' }
      - { series: 'interlock_signer_watermark_write_duration_seconds_bucket{le="0.1",instance="s"}', values: '0+0x200' }
      - { series: 'interlock_signer_watermark_write_duration_seconds_bucket{le="0.2",instance="s"}', values: '0+10x200' }
      - { series: 'interlock_signer_watermark_write_duration_seconds_bucket{le="+Inf",instance="s"}', values: '0+10x200' }
    alert_rule_test:
      - eval_time: 2m
        alertname: InterlockSignerWithoutGuard
        exp_alerts:
          - exp_labels: { severity: critical, instance: s }
            exp_annotations: { summary: "Signer s reaches no guard node and cannot sign", runbook_url: docs/operating/alerts/InterlockSignerWithoutGuard.md }
      - eval_time: 3m
        alertname: InterlockSignerWithoutNode
        exp_alerts:
          - exp_labels: { severity: warning, instance: s, key: val }
            exp_annotations: { summary: "Signer s has no validator node for val", runbook_url: docs/operating/alerts/InterlockSignerWithoutNode.md }
      - eval_time: 10m
        alertname: InterlockCosignerMissing
        exp_alerts:
          - exp_labels: { severity: warning, instance: s, cosigner: beta }
            exp_annotations: { summary: "s gets no share of a split key from beta", runbook_url: docs/operating/alerts/InterlockCosignerMissing.md }
      - eval_time: 10m
        alertname: InterlockShareInvalid
        exp_alerts:
          - exp_labels: { severity: critical, instance: s, cosigner: gamma }
            exp_annotations: { summary: "gamma gave a wrong share of a split key", runbook_url: docs/operating/alerts/InterlockShareInvalid.md }
      - eval_time: 20m
        alertname: InterlockSignRequestsFail
        exp_alerts:
          - exp_labels: { severity: warning, instance: s }
            exp_annotations: { summary: "40 signing requests failed on s in 10 minutes", runbook_url: docs/operating/alerts/InterlockSignRequestsFail.md }
      - eval_time: 8m
        alertname: InterlockDoubleSignRefused
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "A double sign was refused", runbook_url: docs/operating/alerts/InterlockDoubleSignRefused.md }
      - eval_time: 15m
        alertname: InterlockCertificateFilesWrong
        exp_alerts:
          - exp_labels: { severity: warning, instance: s }
            exp_annotations: { summary: "s cannot use its new certificate files", runbook_url: docs/operating/alerts/InterlockCertificateFilesWrong.md }
      - eval_time: 10m
        alertname: InterlockKeysMissing
        exp_alerts:
          - exp_labels: { severity: warning, instance: s }
            exp_annotations: { summary: "s has no files of 3 keys that it signed with", runbook_url: docs/operating/alerts/InterlockKeysMissing.md }
      - eval_time: 15m
        alertname: InterlockSignaturesSlow
        exp_alerts:
          - exp_labels: { severity: warning, instance: s }
            exp_annotations: { summary: "Signatures on s are slow: p99 is 995ms", runbook_url: docs/operating/alerts/InterlockSignaturesSlow.md }
      - eval_time: 20m
        alertname: InterlockSyncSlow
        exp_alerts:
          - exp_labels: { severity: warning, instance: s }
            exp_annotations: { summary: "fsync on s is slow: p99 is 199ms", runbook_url: docs/operating/alerts/InterlockSyncSlow.md }
  - name: problems that the guard nodes report
    interval: 15s
    input_series:
      - { series: 'interlock_problem{kind="node_stalled",severity="warning",about="guard node 3",instance="a"}', values: '_x20 1x20' }
      - { series: 'interlock_problem{kind="too_few_voters",severity="warning",about="guard cluster",instance="a"}', values: '_x20 1x20' }
      - { series: 'interlock_problem{kind="silent",severity="critical",about="key val",instance="a"}', values: '_x20 1x20' }
      - { series: 'interlock_problem{kind="refused",severity="critical",about="key val",instance="a"}', values: '_x20 1x20' }
      - { series: 'interlock_problem{kind="too_few_shares",severity="critical",about="key val",instance="a"}', values: '_x20 1x20' }
      - { series: 'interlock_problem{kind="signer_unfit",severity="warning",about="signer beta",instance="a"}', values: '_x20 1x20' }
    alert_rule_test:
      - { eval_time: 4m, alertname: InterlockNodeStalled, exp_alerts: [] }
      - eval_time: 5m15s
        alertname: InterlockNodeStalled
        exp_alerts:
          - exp_labels: { severity: warning, about: guard node 3 }
            exp_annotations: { summary: "guard node 3: it answers, but does not sync its log", runbook_url: docs/operating/alerts/InterlockNodeStalled.md }
      - { eval_time: 4m, alertname: InterlockTooFewVoters, exp_alerts: [] }
      - eval_time: 5m15s
        alertname: InterlockTooFewVoters
        exp_alerts:
          - exp_labels: { severity: warning, about: guard cluster }
            exp_annotations: { summary: "guard cluster: it has too few voters to survive a failure", runbook_url: docs/operating/alerts/InterlockTooFewVoters.md }
      - { eval_time: 4m, alertname: InterlockKeySilent, exp_alerts: [] }
      - eval_time: 5m15s
        alertname: InterlockKeySilent
        exp_alerts:
          - exp_labels: { severity: critical, about: key val }
            exp_annotations: { summary: "key val: no signature for many of its usual intervals", runbook_url: docs/operating/alerts/InterlockKeySilent.md }
      - { eval_time: 4m, alertname: InterlockVotesRefused, exp_alerts: [] }
      - eval_time: 5m15s
        alertname: InterlockVotesRefused
        exp_alerts:
          - exp_labels: { severity: critical, about: key val }
            exp_annotations: { summary: "key val: its requests are refused", runbook_url: docs/operating/alerts/InterlockVotesRefused.md }
      - { eval_time: 4m, alertname: InterlockSharesMissing, exp_alerts: [] }
      - eval_time: 5m15s
        alertname: InterlockSharesMissing
        exp_alerts:
          - exp_labels: { severity: critical, about: key val }
            exp_annotations: { summary: "key val: not all of its shares answer", runbook_url: docs/operating/alerts/InterlockSharesMissing.md }
      - { eval_time: 4m, alertname: InterlockSignerInTrouble, exp_alerts: [] }
      - eval_time: 6m
        alertname: InterlockSignerInTrouble
        exp_alerts:
          - exp_labels: { severity: warning, about: signer beta, kind: signer_unfit }
            exp_annotations: { summary: "signer beta: signer_unfit", runbook_url: docs/operating/alerts/InterlockSignerInTrouble.md }
  - name: what the witnesses see
    interval: 15s
    input_series:
      - { series: 'interlock_problem{kind="foreign_signature",severity="critical",about="key foreign_signature",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_problem{kind="jailed",severity="critical",about="key jailed",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_problem{kind="jail_near",severity="critical",about="key val",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_problem{kind="missing_blocks",severity="critical",about="key missing_blocks",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_problem{kind="waiting",severity="critical",about="key waiting",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_problem{kind="not_in_set",severity="warning",about="key not_in_set",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_problem{kind="witness_blind",severity="warning",about="key val",instance="a"}', values: '_x20 1x80' }
      - { series: 'interlock_signer_beacon_nodes_answering{instance="s"}', values: '2x19 0x80' }
      - { series: 'interlock_signer_beacon_nodes_answering{instance="t"}', values: '2x19 1x80' }
    alert_rule_test:
      - { eval_time: 4m, alertname: InterlockForeignSignature, exp_alerts: [] }
      - eval_time: 5m
        alertname: InterlockForeignSignature
        exp_alerts:
          - exp_labels: { severity: critical, about: key foreign_signature }
            exp_annotations: { summary: "key foreign_signature: a copy of it signs elsewhere", runbook_url: docs/operating/alerts/InterlockForeignSignature.md }
      - { eval_time: 4m, alertname: InterlockJailed, exp_alerts: [] }
      - eval_time: 5m
        alertname: InterlockJailed
        exp_alerts:
          - exp_labels: { severity: critical, about: key jailed }
            exp_annotations: { summary: "key jailed: its validator is jailed or slashed", runbook_url: docs/operating/alerts/InterlockJailed.md }
      - { eval_time: 4m, alertname: InterlockJailNear, exp_alerts: [] }
      - eval_time: 5m
        alertname: InterlockJailNear
        exp_alerts:
          - exp_labels: { severity: critical, about: key val }
            exp_annotations: { summary: "key val: it has missed half of the blocks that its chain allows", runbook_url: docs/operating/alerts/InterlockJailNear.md }
      - { eval_time: 4m, alertname: InterlockMissingBlocks, exp_alerts: [] }
      - eval_time: 5m
        alertname: InterlockMissingBlocks
        exp_alerts:
          - exp_labels: { severity: critical, about: key missing_blocks }
            exp_annotations: { summary: "key missing_blocks: most recent blocks lack its vote", runbook_url: docs/operating/alerts/InterlockMissingBlocks.md }
      - { eval_time: 9m, alertname: InterlockKeyWaiting, exp_alerts: [] }
      - eval_time: 10m
        alertname: InterlockKeyWaiting
        exp_alerts:
          - exp_labels: { severity: critical, about: key waiting }
            exp_annotations: { summary: "key waiting: it still waits before its first signature", runbook_url: docs/operating/alerts/InterlockKeyWaiting.md }
      - { eval_time: 9m, alertname: InterlockNotInSet, exp_alerts: [] }
      - eval_time: 10m
        alertname: InterlockNotInSet
        exp_alerts:
          - exp_labels: { severity: warning, about: key not_in_set }
            exp_annotations: { summary: "key not_in_set: its validator is not in the validator set", runbook_url: docs/operating/alerts/InterlockNotInSet.md }
      - { eval_time: 14m, alertname: InterlockWitnessBlind, exp_alerts: [] }
      - eval_time: 15m
        alertname: InterlockWitnessBlind
        exp_alerts:
          - exp_labels: { severity: warning, about: key val }
            exp_annotations: { summary: "key val: no witness reads the chain", runbook_url: docs/operating/alerts/InterlockWitnessBlind.md }
          - exp_labels: { severity: warning, instance: s }
            exp_annotations: { summary: "s: no witness reads the chain", runbook_url: docs/operating/alerts/InterlockWitnessBlind.md }
