# The release of a team: only signers. Each chain has its own pair, and one more signer has the third share of both keys.
image:
  repository: registry.example.org/interlock

guard:
  external: true
  nodes:
    - {id: 1, host: interlock-guard-1.signing.svc}
    - {id: 2, host: interlock-guard-2.signing.svc}
    - {id: 3, host: interlock-guard-3.signing.svc}

signers:
  - name: juno-a
    secrets: [shares-juno-a]
    config:
      key:
        - name: juno
          chain_id: juno-1
          store: {kind: share, file: /run/interlock/secrets/juno.share.json, threshold: 2}
          node: [{name: node-a, address: "tcp://juno-0.juno:26659"}]
  - name: juno-b
    secrets: [shares-juno-b]
    config:
      key:
        - name: juno
          chain_id: juno-1
          store: {kind: share, file: /run/interlock/secrets/juno.share.json, threshold: 2}
          node: [{name: node-b, address: "tcp://juno-1.juno:26659"}]
  - name: osmosis-a
    secrets: [shares-osmosis-a]
    config:
      key:
        - name: osmosis
          chain_id: osmosis-1
          store: {kind: share, file: /run/interlock/secrets/osmosis.share.json, threshold: 2}
          node: [{name: node-a, address: "tcp://osmosis-0.osmosis:26659"}]
  - name: osmosis-b
    secrets: [shares-osmosis-b]
    config:
      key:
        - name: osmosis
          chain_id: osmosis-1
          store: {kind: share, file: /run/interlock/secrets/osmosis.share.json, threshold: 2}
          node: [{name: node-b, address: "tcp://osmosis-1.osmosis:26659"}]
  - name: third
    secrets: [shares-third]
    config:
      key:
        - name: juno
          chain_id: juno-1
          store: {kind: share, file: /run/interlock/secrets/juno.share.json, threshold: 2}
        - name: osmosis
          chain_id: osmosis-1
          store: {kind: share, file: /run/interlock/secrets/osmosis.share.json, threshold: 2}
