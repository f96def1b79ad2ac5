# A host that the keys file names. If it is empty, it gets all that cannot sign. The other hosts do not change here.
- name: Read the configuration that the host has
  ansible.builtin.command:
    argv: [sh, -c, '! test -e "$0" || cat "$0"', "{{ interlock_config }}"]
  check_mode: false
  changed_when: false
  register: present

- name: See that the host has no other signer
  ansible.builtin.assert:
    that: present.stdout | length == 0 or (interlock_share ~ '.pem') in present.stdout
    fail_msg: "{{ ansible_host }} has another signer: correct the host of [signer.{{ inventory_hostname }}] in {{ interlock_keys }}."
    quiet: true

# A signer.toml of another origin may have keys of its own, or serve another team too.
- name: Note whether the keys file decides its configuration
  ansible.builtin.set_fact:
    interlock_owns_config: "{{ interlock_is_ours | bool }}"
    interlock_config_text: "{{ interlock_mark ~ interlock_listed_config }}"
    interlock_signer_toml: "{{ interlock_listed_config if interlock_is_ours | bool else present.stdout }}"
  vars:
    interlock_mark: "# Written by Ansible. Change {{ interlock_keys_name }} instead.\n"
    interlock_is_ours: "{{ present.stdout | length == 0 or present.stdout.startswith(interlock_mark) }}"

- name: Install an empty host
  when: present.stdout | length == 0
  block:
    - name: See that its certificate is here
      ansible.builtin.assert:
        that: interlock_certificates | reject('file') | list | length == 0
        fail_msg: >-
          Missing: {{ interlock_certificates | reject('file') | join(', ') }}. Ask the owner of the CA for the files of
          `interlock pki issue --role signer --name {{ inventory_hostname }}`.
        quiet: true

    - name: Install the package, the certificates and the configuration
      ansible.builtin.import_tasks: files.yml
