# It fails while a key waits for its signing history, so no signer gets a key that the guard cluster lacks.
- name: Make the guard cluster match the keys file
  ansible.builtin.command:
    argv:
      - interlock
      - apply
      - "{{ '--check' if ansible_check_mode else '--yes' }}"
      - --output=json
      - "--config={{ interlock_operator_config }}"
      - --
      - "{{ interlock_keys }}"
  delegate_to: localhost
  become: false
  run_once: true
  check_mode: false
  register: applied
  changed_when: applied.stdout | default('[]', true) | from_json | selectattr('action', 'eq', 'update') | list | length > 0
  failed_when: applied.rc != 0 and not (ansible_check_mode and applied.rc == 7)
  when: interlock_keys | length > 0
