# The text of signer.toml, and what the tasks need to know from it.
interlock_signer_toml: "{{ lookup('file', interlock_cluster ~ '/' ~ interlock_share ~ '/signer.toml') }}"
# Only the service can read credentials of systemd, so the playbook cannot check or enroll such a signer.
interlock_signer_has_credentials: "{{ interlock_signer_toml is search('(?m)^[^#\\n]*[$]CREDENTIALS_DIRECTORY') }}"
# `listen.http` as a list, which is empty if the signer serves no health checks.
interlock_signer_http: "{{ interlock_signer_toml | regex_findall('(?m)^ *http *= *.([^ ]+:[0-9]+)') }}"
# Whether team.yml found this host in the keys file. It then has no folder in `interlock_cluster`.
interlock_is_listed: "{{ interlock_listed_config is defined }}"
# A chain file belongs to the keys file of this name. So teams that share a host do not delete each other's keys.
interlock_keys_name: "{{ interlock_keys | basename if interlock_is_listed else 'keys.toml' }}"
interlock_keys_copy: "/etc/interlock/{{ 'keys-files/' if interlock_is_listed else '' }}{{ interlock_keys_name }}"
interlock_source: "{{ interlock_operator_config | dirname if interlock_is_listed else interlock_cluster ~ '/' ~ interlock_share }}"
interlock_certificates: >-
  {{ [interlock_source]
  | product(['ca.pem', interlock_share ~ '.pem', interlock_share ~ '.key'] if interlock_is_listed else ['*.pem', '*.key'])
  | map('join', '/') | list }}
