# Five guard nodes in three "regions", two signers, Prometheus: a cluster to try things on, on one machine.
#
#   docker compose -f deploy/compose/compose.yaml up --build
#
# "Regions" are delays that the nodes put on their own interface (netem, 10 ms each way for 2 and 3, 20 ms for 4 and 5): the
# kernel of the machine must have it. A real cluster runs on machines of its own: docs/operating/install.md.

x-node: &node
  image: interlock
  restart: unless-stopped
  depends_on:
    setup: { condition: service_completed_successfully }
  user: root
  cap_add: [NET_ADMIN]
  # A node is formatted when its volume is new, and only then. If the volume is lost later, "formatted" is lost with it: replace the
  # node under a new id, as docs/operating/replace-a-machine.md says, and do not bring it up again under the old one.
  entrypoint: ["/bin/sh", "/run-node.sh"]

x-signer: &signer
  image: interlock
  restart: unless-stopped
  depends_on: [guard-1, guard-2, guard-3, guard-4, guard-5]
  user: root
  entrypoint: ["/bin/sh", "/run-signer.sh"]

services:
  # Makes certificates and configurations once.
  setup:
    image: interlock
    build: { context: ../.., dockerfile: deploy/docker/Dockerfile }
    user: root
    entrypoint: ["/bin/sh", "-ec"]
    command:
      - >-
        test -d /cluster/all ||
        interlock setup --dir /cluster/all
        --guard 1=guard-1,fra --guard 2=guard-2,ams --guard 3=guard-3,ams --guard 4=guard-4,par --guard 5=guard-5,par
        --signer alpha,fra --signer beta,ams --operator ops --viewer prometheus --key val=compose-1 --longest-rtt-ms 60
    volumes: ["cluster:/cluster"]

  guard-1:
    <<: *node
    environment: { NODE: "1", DELAY: "0ms" }
    volumes: ["cluster:/cluster:ro", "guard-1:/var/lib/interlock", "./run-node.sh:/run-node.sh:ro"]
    ports: ["127.0.0.1:7401:7401"]
  guard-2:
    <<: *node
    environment: { NODE: "2", DELAY: "10ms" }
    volumes: ["cluster:/cluster:ro", "guard-2:/var/lib/interlock", "./run-node.sh:/run-node.sh:ro"]
  guard-3:
    <<: *node
    environment: { NODE: "3", DELAY: "10ms" }
    volumes: ["cluster:/cluster:ro", "guard-3:/var/lib/interlock", "./run-node.sh:/run-node.sh:ro"]
  guard-4:
    <<: *node
    environment: { NODE: "4", DELAY: "20ms" }
    volumes: ["cluster:/cluster:ro", "guard-4:/var/lib/interlock", "./run-node.sh:/run-node.sh:ro"]
  guard-5:
    <<: *node
    environment: { NODE: "5", DELAY: "20ms" }
    volumes: ["cluster:/cluster:ro", "guard-5:/var/lib/interlock", "./run-node.sh:/run-node.sh:ro"]

  # Put a priv_validator_key.json into ./key first, and add the key: deploy/compose/README.md.
  alpha:
    <<: *signer
    profiles: [signers]
    environment: { SIGNER: alpha }
    volumes: ["cluster:/cluster:ro", "alpha:/var/lib/interlock", "./key:/key:ro", "./run-signer.sh:/run-signer.sh:ro"]
  beta:
    <<: *signer
    profiles: [signers]
    environment: { SIGNER: beta }
    volumes: ["cluster:/cluster:ro", "beta:/var/lib/interlock", "./key:/key:ro", "./run-signer.sh:/run-signer.sh:ro"]

  prometheus:
    image: prom/prometheus
    volumes: ["./prometheus.yml:/etc/prometheus/prometheus.yml:ro", "cluster:/cluster:ro"]
    # Metrics are served on the loopback of each node; Prometheus shares the network of one.
    network_mode: "service:guard-1"

volumes:
  cluster: {}
  guard-1: {}
  guard-2: {}
  guard-3: {}
  guard-4: {}
  guard-5: {}
  alpha: {}
  beta: {}
