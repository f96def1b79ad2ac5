# An example: three guard nodes, read over TLS with a viewer's certificate: `interlock pki issue --role viewer --name
# prometheus`. A node is called after its id, wherever it is, so each has a job of its own here and one label in common.
# A Prometheus on a machine of the cluster itself reads http://127.0.0.1:7402 without any of this.
#
# Each target has the label `cluster`, with a name of your choice: one name for each guard cluster, its nodes and its signers.
# The alerts judge each name alone. Only a label of the target also marks `up`, the one series that is left when all nodes of
# a cluster are down. For another cluster, add its jobs with other job names and another `cluster`.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files:
  - rules.yml
  - alerts.yml
# alertmanager.yml has the routes. To use them:
# alerting: { alertmanagers: [{ static_configs: [{ targets: ["127.0.0.1:9093"] }] }] }
scrape_configs:
  - job_name: interlock-1
    scheme: https
    tls_config: { ca_file: ca.pem, cert_file: viewer-prometheus.pem, key_file: viewer-prometheus.key, server_name: 1.node.interlock }
    static_configs: [{ targets: ["guard-1.example.org:7403"], labels: { cluster: mainnet } }]
    relabel_configs: [{ target_label: job, replacement: interlock }]
  - job_name: interlock-2
    scheme: https
    tls_config: { ca_file: ca.pem, cert_file: viewer-prometheus.pem, key_file: viewer-prometheus.key, server_name: 2.node.interlock }
    static_configs: [{ targets: ["guard-2.example.org:7403"], labels: { cluster: mainnet } }]
    relabel_configs: [{ target_label: job, replacement: interlock }]
  - job_name: interlock-3
    scheme: https
    tls_config: { ca_file: ca.pem, cert_file: viewer-prometheus.pem, key_file: viewer-prometheus.key, server_name: 3.node.interlock }
    static_configs: [{ targets: ["guard-3.example.org:7403"], labels: { cluster: mainnet } }]
    relabel_configs: [{ target_label: job, replacement: interlock }]
  # Signers, at `listen.http` of signer.toml. By default they answer their own machine only: run this job there. For a
  # Prometheus elsewhere set `listen.plain_http` and `metrics.token_file` on the signer, and reach it over a private network.
  - job_name: interlock-signer
    authorization: { credentials_file: metrics.token }
    static_configs: [{ targets: ["signer-alpha.example.org:7404", "signer-beta.example.org:7404"], labels: { cluster: mainnet } }]
