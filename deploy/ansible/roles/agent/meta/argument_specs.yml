argument_specs:
  main:
    short_description: An agent beside a validator that signs inside its own node
    options:
      interlock_agent_chain:
        description: The folder of your chain in C(deploy/agent). With C(other), all hooks are yours.
        type: str
        required: true
        choices: [agave, aptos, avalanche, bnb, firedancer, hyperliquid, keyfile, monad, near, other, substrate, sui]
      interlock_agent_files:
        description: The folder with your C(.conf), units and hooks, on the machine that runs Ansible.
        type: path
      interlock_agent_start:
        description: Enable and start the agent. Set it only after the old validator has stopped.
        type: bool
        default: false
      interlock_agent_settle_seconds:
        description: How long to wait after a restart, until this host can take the lease again.
        type: int
        default: 60
      interlock_cluster:
        description: The directory that C(interlock setup) made, on the machine that runs Ansible.
        type: path
      interlock_package:
        description: The Debian package, on the machine that runs Ansible.
        type: path
      interlock_service:
        description: Whether the agent may be started and restarted. Set it to false where no systemd runs.
        type: bool
