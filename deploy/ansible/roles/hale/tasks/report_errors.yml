---
# no_log hides the errors of as_admin.yml.
- name: Report why hale failed
  ansible.builtin.fail:
    msg: "{{ _hale_failures | map('hale_error') | join('; ') }}"
  vars:
    _hale_failures: "{{ _hale_results.results | rejectattr('rc', 'eq', 0) | list }}"
  when: _hale_failures | length > 0
  run_once: true
