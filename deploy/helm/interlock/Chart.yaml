apiVersion: v2
name: interlock
description: Guard nodes and signers that keep a validator from signing twice
type: application
version: 0.4.0
# The release of Interlock. `cargo xtask helm` checks that it is that of the workspace.
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
