# Add this to another file with a second `-f`: certificates of cert-manager, and the Prometheus operator.
certificates:
  issuer: {name: interlock}
  # ca.pem with its revocation lists.
  caSecret: interlock-ca-file
  # A team that sees only its own keys.
  teams:
    - {name: juno, role: viewer, keys: ["juno*"]}

monitoring:
  # openssl rand -hex 16 > token; kubectl create secret generic interlock-metrics --from-file=token
  tokenSecret: interlock-metrics
  serviceMonitor: true
  rules: true
  dashboard: true

networkPolicy:
  prometheus:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
