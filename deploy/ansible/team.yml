# The signers that a keys file names, without an inventory or a CA. docs: deploy/ansible/README.md
#
#   ansible-playbook team.yml -e keys_file=juno.toml --tags prepare    # before a key moves: installs empty hosts
#   ansible-playbook team.yml -e keys_file=juno.toml                   # ever after: upgrades, configuration
- name: Hosts, from the keys file
  hosts: localhost
  gather_facts: false
  tags: [always]
  vars:
    interlock_keys: "{{ keys_file | default('keys.toml') | realpath }}"
    interlock_operator_config: "{{ '.' | realpath }}/operator.toml"
  tasks:
    - name: Read the keys file
      ansible.builtin.command:
        argv: [interlock, apply, --hosts, --output=json, "--config={{ interlock_operator_config }}", --, "{{ interlock_keys }}"]
      check_mode: false
      changed_when: false
      register: listed

    - name: See that it names hosts
      ansible.builtin.assert:
        that: listed.stdout | from_json | length > 0
        fail_msg: "{{ interlock_keys }} names no host: give each signer a section [signer.NAME], or use site.yml."
        quiet: true

    - name: Add them to the inventory
      ansible.builtin.add_host:
        name: "{{ item.signer }}"
        groups: interlock_team
        ansible_host: "{{ item.host | trim('[]') }}"
        interlock_part: signer
        interlock_keys: "{{ interlock_keys }}"
        interlock_operator_config: "{{ interlock_operator_config }}"
        interlock_package: "{{ '.' | realpath }}/interlock.deb"
        interlock_listed_config: "{{ item.config }}"
      loop: "{{ listed.stdout | from_json }}"
      loop_control:
        label: "{{ item.signer }}"
      changed_when: false

- name: Empty hosts, all at once
  hosts: interlock_team
  gather_facts: false
  become: true
  any_errors_fatal: true
  tags: [prepare]
  tasks:
    - name: Prepare them
      ansible.builtin.import_role:
        name: interlock
        tasks_from: prepare

- name: Keys, from the keys file
  hosts: interlock_team
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Apply it
      ansible.builtin.import_role:
        name: interlock
        tasks_from: keys

- name: Signers, one after the other
  hosts: interlock_team
  gather_facts: false
  become: true
  serial: 1
  any_errors_fatal: true
  roles:
    - role: interlock
