---
- name: Wait for readiness
  block:
    - name: Wait until the node is ready
      ansible.builtin.script:
        cmd: inspect {{ hale_data_dir | quote }}
      register: _hale_inspection
      until: _hale_inspection.rc != 0 or _hale_polled.status.ready or _hale_polled.unit == 'failed'
      retries: "{{ [1, hale_ready_timeout | int // _hale_poll_interval] | max }}"
      delay: "{{ _hale_poll_interval }}"
      changed_when: false
      failed_when: _hale_inspection.rc != 0 or not _hale_polled.status.ready
      vars:
        _hale_polled: "{{ _hale_inspection.stdout | hale_state }}"
  rescue:
    - name: Read the node's log
      ansible.builtin.command:
        argv: [journalctl, --unit=hale.service, --lines=15, --output=cat, --no-pager]
      register: _hale_log
      changed_when: false

    - name: Report why the node is not ready
      ansible.builtin.fail:
        msg: >-
          {{ ['the node did not become ready'] + _hale_log.stdout_lines
             + ((_hale_inspection.stdout | hale_state).status.problems if _hale_inspection.rc == 0 else []) }}
  always:
    - name: Note the node's state
      ansible.builtin.set_fact:
        _hale_state: "{{ _hale_inspection.stdout | hale_state }}"
      when: _hale_inspection.rc | default(1) == 0
