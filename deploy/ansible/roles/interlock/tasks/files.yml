- name: Copy the package
  ansible.builtin.copy:
    src: "{{ interlock_package }}"
    dest: /var/cache/interlock.deb
    mode: "0644"
  register: package

- name: Install the package
  ansible.builtin.command:
    argv: [dpkg, --install, /var/cache/interlock.deb]
  when: package.changed
  changed_when: true
  notify: "{{ interlock_handler }}"

# Keys keep their 0600. What was made for another machine does not come here, and what is there stays: an older file would
# undo a renewal, or let a revoked certificate in again.
- name: Copy certificates that are not there yet
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/interlock/
    owner: "{{ interlock_owner }}"
    group: "{{ interlock_owner }}"
    mode: preserve
    force: false
  loop: "{{ query('fileglob', *interlock_certificates) }}"
  notify: "{{ interlock_handler }}"

- name: Copy the configuration
  ansible.builtin.copy:
    src: "{{ omit if interlock_is_listed else interlock_source ~ '/' ~ interlock_part ~ '.toml' }}"
    content: "{{ interlock_config_text | default(omit) }}"
    dest: "{{ interlock_config }}"
    owner: "{{ interlock_owner }}"
    group: "{{ interlock_owner }}"
    mode: "{{ '0644' if interlock_is_listed else 'preserve' }}"
  when: interlock_owns_config | default(true)
  register: configuration
  notify: "{{ interlock_handler }}"
