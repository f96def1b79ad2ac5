- name: Restart interlock
  ansible.builtin.systemd:
    name: "{{ interlock_unit }}"
    state: restarted
    daemon_reload: true
  # A signer that is not enrolled cannot start.
  when: interlock_service | bool and (interlock_part != 'signer' or watermarks.matched | default(0) > 0)
