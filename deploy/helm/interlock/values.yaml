# docs/operating/kubernetes.md shows how to use these values.

image:
  # Required: where you pushed the image of a release, such as registry.example.org/interlock.
  repository: ""
  # Default: the release of this chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Required: 32 hex digits. `interlock setup` writes it into node.toml. Never change it.
clusterId: ""

# Address on which the pods listen. Use 0.0.0.0 if the machines have no IPv6.
listen: "[::]"

# `required`: no two guard nodes run on one machine, and zones differ by at most one guard node. The same for signers.
# `preferred`: only if possible, for example to try the chart on one machine.
spread: required

certificates:
  # Without an issuer, each pod needs a Secret with the files of `interlock setup`, such as RELEASE-guard-1.
  # With the name of an issuer, cert-manager makes these Secrets.
  issuer:
    name: ""
    kind: Issuer
  # Secret with ca.pem, in place of the CA in the other Secrets. Revocation lists need it with cert-manager.
  caSecret: ""
  # Certificates that are limited to keys, from the issuer. Each is in the Secret RELEASE-ROLE-NAME.
  # - {name: juno, role: operator, keys: ["juno*"]}
  teams: []

guard:
  # All guard nodes of the guard cluster: one, three or five. Never use an ID again.
  #   id:     required
  #   region: site, such as fra
  #   host:   name under which other clusters reach the node. Default: its Service in this cluster
  #   joins:  true for a node that you add later
  nodes:
    - id: 1
    - id: 2
    - id: 3
  # IDs of the nodes that run in this Kubernetes cluster. Default: all.
  here: []
  # true: this release runs only signers. Each of `nodes` needs a host, and `clusterId` is not needed.
  external: false
  # More sections of node.toml, such as timing: {heartbeat_interval_ms: 120}.
  config: {}
  # Secrets whose files are in /run/interlock/secrets, for example for config.webhook.token_file.
  secrets: []
  storage:
    size: 10Gi
    # Default: the default class of the cluster.
    className: ""
  # For guard nodes in other clusters: a Service of this type for each node.
  publicService:
    type: ""
    annotations: {}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 1Gi}
  # More fields of the pods: nodeSelector, tolerations, priorityClassName, hostAliases, dnsConfig.
  pod: {}

# Each signer has a name, and the settings below `signerDefaults`.
#   config:  signer.toml without state_dir, tls, listen and guard, which the chart writes. For split keys, it also
#            writes the cosigners of this release: `cosigner`, of a key or of the signer, is for those of others
#   secrets: Secrets whose files are in /run/interlock/secrets, such as key files. A signer with a share needs its own
signers: []
# - name: alpha
#   secrets: [interlock-key-val]
#   config:
#     key:
#       - name: val
#         chain_id: my-chain-1
#         key_file: /run/interlock/secrets/priv_validator_key.json
#         node:
#           - name: node-a
#             address: tcp://validator-0.validator:26659

# A signer can replace each of these.
signerDefaults:
  secrets: []
  # Environment variables of the container, as Kubernetes has them.
  env: []
  # More volumes, for example for thousands of keystores.
  volumes: []
  volumeMounts: []
  storage:
    size: 1Gi
    className: ""
  # For cosigners in other clusters: a Service of this type for each signer of a split key.
  publicService:
    type: ""
    annotations: {}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 2Gi}
  pod: {}

# Who can connect. Each entry is a peer of a NetworkPolicy: podSelector, namespaceSelector or ipBlock.
networkPolicy:
  enabled: true
  # Guard nodes of other clusters.
  guardNodes: []
  # Signers, agents and operators outside of this release. `kubectl port-forward` needs no entry.
  guardClients: []
  # Validator clients of Ethereum keys.
  validatorClients: []
  # Bakers of Tezos keys.
  bakers: []
  # Signers of other clusters that have a share of a split key.
  cosigners: []
  prometheus: []

monitoring:
  # Secret with the file `token`, which Prometheus sends. Without it, pods answer only health checks.
  tokenSecret: ""
  # These need the Prometheus operator.
  serviceMonitor: false
  rules: false
  # ConfigMap for the sidecar of Grafana.
  dashboard: false
  # More labels of these objects, for selectors of Prometheus.
  labels: {}
