---
- name: Render hale.toml
  ansible.builtin.template:
    src: hale.toml.j2
    dest: "{{ _hale_settings_dir }}/hale.toml"
    owner: root
    mode: "0640"
  register: _hale_toml_file

- name: Render hale.env
  ansible.builtin.template:
    src: hale.env.j2
    dest: "{{ _hale_settings_dir }}/hale.env"
    owner: root
    mode: "0600"
  register: _hale_env_file
  diff: false
  no_log: true
