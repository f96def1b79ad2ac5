# node, signer or operator.
interlock_part: node
interlock_unit: "interlock-{{ interlock_part }}"
# What a change of package, certificates or configuration notifies.
interlock_handler: Restart interlock
# The directory that `interlock setup` made, and the Debian package, on the machine that runs Ansible.
interlock_cluster: cluster
interlock_package: target/interlock.deb
# The keys file of `interlock apply`, and the operator who applies it, on the machine that runs Ansible. Empty: none.
interlock_keys: ""
interlock_operator_config: "{{ interlock_cluster }}/operator-ops/operator.toml"
# Whether the unit is enabled and started. Off where no systemd runs.
interlock_service: true
interlock_config: "/etc/interlock/{{ interlock_part }}.toml"
# Who owns the certificates and the configuration.
interlock_owner: interlock
interlock_data: "/var/lib/interlock/{{ interlock_part }}"
interlock_share: "{{ 'guard-' ~ interlock_id if interlock_part == 'node' else 'signer-' ~ inventory_hostname }}"
# How long a restarted node or signer may take until it is ready, in seconds.
interlock_ready_seconds: 60
