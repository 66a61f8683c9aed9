---
# The node itself reports which settings a reload could not apply. If there is one, update.yml restarts it.
- name: Send the signal to reload
  ansible.builtin.systemd:
    name: hale.service
    state: reloaded
  # The node may reject a file that a restart can apply, such as one that names a new variable.
  failed_when: false

- name: Wait for the reload
  ansible.builtin.script:
    cmd: inspect {{ hale_data_dir | quote }}
  register: _hale_reload
  until: (_hale_reload.stdout | hale_state).status.config | default(_hale_state.status.config) != _hale_state.status.config
  retries: 15
  delay: 1
  changed_when: false
  ignore_errors: true

- name: Note whether the reload has applied everything
  ansible.builtin.set_fact:
    _hale_is_reloaded: "{{ _hale_reload is succeeded and not _hale_loaded.error and not _hale_loaded.needs_restart }}"
  vars:
    _hale_loaded: "{{ (_hale_reload.stdout | hale_state).status.config }}"
