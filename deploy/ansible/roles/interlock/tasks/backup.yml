# A machine that saves a backup of the guard cluster every day.
- name: Install the package, the certificates and the configuration
  ansible.builtin.import_tasks: files.yml

- name: Check the configuration
  ansible.builtin.command:
    argv: [runuser, -u, interlock, --, interlock, config, check, --operator, "{{ interlock_config }}"]
  changed_when: false

# What has changed shows now whether it can save one.
- name: Save a backup after a change
  ansible.builtin.meta: flush_handlers

- name: Enable and start the timer
  ansible.builtin.systemd:
    name: interlock-backup.timer
    enabled: true
    state: started
    daemon_reload: true
  when: interlock_service | bool
