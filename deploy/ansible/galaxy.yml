# Build with `ansible-galaxy collection build deploy/ansible`. docs: deploy/ansible/README.md
namespace: interlock
name: interlock
version: 0.4.0
readme: README.md
authors:
  - The Interlock developers
description: Installs the guard nodes, signers, agents and backups of Interlock, one machine after the other
license:
  - Apache-2.0
tags:
  - security
  - infrastructure
# Certificates, keys and inventories often lie beside the playbook. They must never get into an archive that is passed on.
build_ignore:
  - try
  - cluster
  - cluster/*
  - "*.secrets"
  - "*.key"
  - "*.pem"
  - "*.toml"
  - "*.json"
  - "*secret_keys"
  - "*password"
  - "*.deb"
  - "*.tar.gz"
  - inventory.ini
  - group_vars
  - host_vars
