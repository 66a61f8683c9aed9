---
- name: Hold back updates until this node is ready
  ansible.builtin.set_fact:
    _hale_pending: "{{ inventory_hostname }}"

- name: Install and configure Hale
  ansible.builtin.include_tasks: install.yml
  when: _hale_is_outdated

# The unit may be retrying with old files, or run the standalone node that becomes the first member.
- name: Stop the unit
  ansible.builtin.systemd:
    name: hale.service
    state: stopped
  when: _hale_state.unit != 'inactive' and (_hale_is_outdated or _hale_step != 'start')
