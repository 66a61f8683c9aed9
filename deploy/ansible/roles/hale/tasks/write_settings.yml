---
- name: Render hale.toml
  ansible.builtin.template:
    src: hale.toml.j2
    dest: "{{ _hale_settings_dir }}/hale.toml"
    owner: root
    mode: "0640"
  register: _hale_toml_file

- name: Render the checks
  ansible.builtin.template:
    src: checks.toml.j2
    dest: "{{ _hale_settings_dir }}/conf.d/ansible.toml"
    owner: root
    mode: "0640"
  register: _hale_checks_file
  when: hale_checks | length > 0

- name: Remove the last checks
  ansible.builtin.file:
    path: "{{ _hale_settings_dir }}/conf.d/ansible.toml"
    state: absent
  register: _hale_checks_removal
  when: hale_checks | length == 0

- name: Render hale.env
  ansible.builtin.template:
    src: hale.env.j2
    dest: "{{ _hale_settings_dir }}/hale.env"
    owner: root
    mode: "0600"
  register: _hale_env_file
  diff: false
  no_log: true
