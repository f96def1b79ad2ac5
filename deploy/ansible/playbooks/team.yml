# For `ansible-playbook interlock.interlock.team`, when the collection is installed.
- name: Install or upgrade the signers of a keys file
  ansible.builtin.import_playbook: ../team.yml
