# Guard nodes and signers, over ssh. docs: deploy/ansible/README.md
#
#   ansible-playbook -i inventory.ini site.yml -e found=true     # once, when the cluster is founded
#   ansible-playbook -i inventory.ini site.yml                   # ever after: upgrades, configuration
- name: Guard nodes, one after the other
  hosts: guard
  become: true
  serial: "{{ 0 if found | default(false) | bool else 1 }}"
  any_errors_fatal: true
  roles:
    - role: interlock
      vars: { interlock_part: node }

- name: Keys, from the keys file
  hosts: signer
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Apply it
      ansible.builtin.import_role:
        name: interlock
        tasks_from: keys
      vars: { interlock_part: signer }

- name: Signers, one after the other
  hosts: signer
  become: true
  serial: 1
  any_errors_fatal: true
  roles:
    - role: interlock
      vars: { interlock_part: signer }

- name: Agents beside validators that sign themselves, one after the other
  hosts: agent
  become: true
  serial: 1
  any_errors_fatal: true
  roles:
    - role: agent

- name: Backups, once a day
  hosts: backup
  become: true
  tasks:
    - name: Save backups there
      ansible.builtin.import_role:
        name: interlock
        tasks_from: backup
      vars:
        interlock_part: operator
        interlock_unit: interlock-backup
        interlock_share: "{{ 'operator-' ~ interlock_operator if interlock_operator is defined else 'backup-daily' }}"
