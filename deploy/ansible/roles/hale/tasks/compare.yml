---
# Changes nothing. Sets _hale_needs_install and _hale_is_outdated.
- name: Check the variables
  ansible.builtin.assert:
    quiet: true
    that: _hale_problems | length == 0
    fail_msg: "{{ _hale_problems | join('; ') }}"
  vars:
    _hale_problems: "{{ _hale_rules | rejectattr('holds') | map(attribute='rule') | list }}"
    _hale_rules:
      - rule: set exactly one of hale_package and hale_binary
        holds: "{{ [hale_package, hale_binary] | select | list | length == 1 }}"
      - rule: hale_package must end in .deb or .rpm
        holds: "{{ not hale_package or hale_package.endswith(('.deb', '.rpm')) }}"
      - rule: "{{ inventory_hostname }} must be in the inventory group {{ hale_group }} (hale_group)"
        holds: "{{ hale_group in group_names or hale_group == 'all' }}"
      - rule: hale_config must not set node.data_dir, cluster.seeds or cluster.token_file; use hale_data_dir and hale_seeds
        holds: >-
          {{ hale_config.node.data_dir is undefined and hale_config.cluster.seeds is undefined
             and hale_config.cluster.token_file is undefined }}
      - rule: a name in hale_environment may have only letters, digits and _, and must not start with a digit
        holds: "{{ hale_environment | reject('match', '[A-Za-z_][A-Za-z0-9_]*$') | list | length == 0 }}"
      - rule: a user's name is also a file name, so it must not contain / or start with -
        holds: "{{ ([hale_admin] + hale_users | map(attribute='name') | list) | select('search', '^-|/') | list | length == 0 }}"

- name: Read the checksum of the package or binary
  ansible.builtin.stat:
    path: "{{ _hale_artifact }}"
    follow: true
    checksum_algorithm: sha256
    get_mime: false
    get_attributes: false
  delegate_to: localhost
  become: false
  register: _hale_artifact_file
  failed_when: false

- name: Require the package or binary
  ansible.builtin.fail:
    msg: cannot read {{ _hale_artifact }} on the controller; give hale_package or hale_binary an absolute path
  when: _hale_artifact_file.stat.checksum is undefined

- name: Inspect the node
  ansible.builtin.script:
    cmd: inspect {{ hale_data_dir | quote }}
  register: _hale_inspection
  check_mode: false
  changed_when: false

- name: Note the node's state
  ansible.builtin.set_fact:
    _hale_state: "{{ _hale_inspection.stdout | hale_state }}"

- name: Compare the configuration
  ansible.builtin.import_tasks: write_settings.yml
  check_mode: true
  vars:
    _hale_settings_dir: /etc/hale

# The record also shows what an earlier run changed before it failed, which a handler would forget.
- name: Decide what is outdated
  ansible.builtin.set_fact:
    _hale_needs_install: >-
      {{ _hale_state.record.artifact | default('') != _hale_record.artifact
         or _hale_state.record.program != _hale_record.program }}
    _hale_is_outdated: >-
      {{ _hale_state.record != _hale_record or _hale_has_new_settings | bool }}
