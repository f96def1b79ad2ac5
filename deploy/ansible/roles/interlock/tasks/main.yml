- name: Install the package, the certificates and the configuration
  ansible.builtin.import_tasks: files.yml

- name: Look for its data
  ansible.builtin.stat:
    path: "{{ interlock_data }}"
  register: data
  tags: [interlock_wait]

# The one thing that must not happen by itself: a node or signer that lost its disk would come back as a new one.
- name: Refuse to begin anew
  ansible.builtin.fail:
    msg: >-
      {{ interlock_data }} is not there. If this machine is new, say so with -e found=true. If it lost its disk, do not: replace the node under a new id
      (docs/operating/replace-a-machine.md), or enroll the signer as docs/operating/backup-and-restore.md says.
  when: not data.stat.exists and not found | default(false) | bool

- name: Start the guard node
  ansible.builtin.import_tasks: node.yml
  when: interlock_part == 'node'

- name: Start the signer
  ansible.builtin.import_tasks: signer.yml
  when: interlock_part == 'signer'
