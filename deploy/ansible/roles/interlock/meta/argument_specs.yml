argument_specs:
  main:
    short_description: A guard node or a signer
    options: &options
      interlock_part:
        description: What this machine is. The playbook sets it.
        type: str
        choices: [node, signer, operator]
        default: node
      interlock_id:
        description: The number of this guard node, as in C(interlock setup --guard ID=HOST).
        type: int
      interlock_operator:
        description: The operator whose certificate a machine for backups gets. Default is the role that can only save backups.
        type: str
      interlock_cluster:
        description: The directory that C(interlock setup) made, on the machine that runs Ansible.
        type: path
        default: cluster
      interlock_package:
        description: The Debian package, on the machine that runs Ansible.
        type: path
        default: target/interlock.deb
      interlock_keys:
        description: The keys file of C(interlock apply), on the machine that runs Ansible.
        type: str
        default: ""
      interlock_operator_config:
        description: The configuration of the operator who applies the keys file, on the machine that runs Ansible.
        type: path
      interlock_service:
        description: Whether the units are enabled and started. Set it to false where no systemd runs.
        type: bool
        default: true
      interlock_config:
        description: Where the configuration is on this machine.
        type: path
      interlock_data:
        description: Where the data is on this machine.
        type: path
      interlock_owner:
        description: The user who owns the certificates and the configuration.
        type: str
        default: interlock
      interlock_unit:
        description: The systemd unit that restarts after a change.
        type: str
      interlock_share:
        description: The folder of this machine in C(interlock_cluster).
        type: str
      interlock_ready_seconds:
        description: How long a restarted guard node or signer may take until it is ready.
        type: int
        default: 60
      found:
        description: Whether machines without data are new.
        type: bool
        default: false
  backup:
    short_description: A machine that saves a backup every day
    options: *options
  keys:
    short_description: The keys of the guard cluster
    options: *options
