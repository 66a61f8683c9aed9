---
# Changes nothing. Sets _hale_step to create, join, start, update or none.
- name: List the members in this play
  ansible.builtin.set_fact:
    _hale_members: >-
      {{ dict(_hale_found | map(attribute='host') | zip(_hale_found | map(attribute='state.cluster'))) }}
  vars:
    _hale_found: "{{ _hale_play | selectattr('state.kind', 'in', ['member', 'left']) | list }}"
  run_once: true

- name: Look for a member among the group's other hosts
  ansible.builtin.script:
    cmd: inspect {{ hale_data_dir | quote }}
  delegate_to: "{{ item }}"
  # With run_once, an unreachable host would end the play in spite of ignore_unreachable.
  loop: >-
    {{ [] if _hale_members or inventory_hostname != ansible_play_batch[0]
       else groups[hale_group] | reject('in', ansible_play_batch) | list }}
  loop_control:
    index_var: _hale_index
  # The first ready member ends the search. Within the loop, _hale_search is an earlier item's result, if any.
  when: >-
    _hale_index == 0 or not (_hale_search.skipped | default(false) or (_hale_search.rc | default(1) == 0
    and (_hale_search.stdout | hale_state).kind == 'member' and (_hale_search.stdout | hale_state).status.ready))
  register: _hale_search
  check_mode: false
  changed_when: false
  failed_when: false
  ignore_unreachable: true

- name: Summarize the search
  ansible.builtin.set_fact:
    _hale_outside: "{{ _hale_found }}"
    _hale_unknown: >-
      {{ groups[hale_group] | reject('in', ansible_play_batch + _hale_answers | map(attribute='item') | list) | list }}
    _hale_exists: "{{ _hale_members | length > 0 or _hale_found | length > 0 }}"
  vars:
    _hale_answers: >-
      {{ hostvars[ansible_play_batch[0]]._hale_search.results | default([])
         | selectattr('rc', 'defined') | selectattr('rc', 'eq', 0) | list }}
    _hale_found: >-
      {{ dict(_hale_answers | map(attribute='item') | zip(_hale_answers | map(attribute='stdout') | map('hale_state')))
         | dict2items('host', 'state') | selectattr('state.kind', 'in', ['member', 'left']) | list }}
  run_once: true

- name: Refuse a second cluster
  ansible.builtin.fail:
    msg: >-
      {% if _hale_exists -%}
      the hosts belong to different clusters: {{ _hale_members | to_json }}; give each cluster its own hale_group
      {%- elif _hale_unknown -%}
      cannot create a cluster, because {{ _hale_unknown | join(', ') }} could not be inspected and may belong to one
      {%- elif _hale_admin_token -%}
      cannot create a cluster, because hale_admin_token or {{ _hale_admin_token_file }} shows that there was one;
      restore a backup with `hale restore`, or remove that token to start again
      {%- else -%}
      cannot create the cluster without the group's first host; include {{ groups[hale_group][0] }} in the run
      {%- endif %}
  when: >-
    _hale_members.values() | unique | list | length > 1 or (not _hale_exists and
    (_hale_unknown | length > 0 or _hale_admin_token | length > 0 or groups[hale_group][0] not in ansible_play_batch))
  run_once: true

- name: Choose the next step
  ansible.builtin.set_fact:
    _hale_step: >-
      {{ 'create' if not _hale_exists and inventory_hostname == groups[hale_group][0]
         else 'join' if _hale_state.kind != 'member'
         else 'start' if _hale_state.unit not in ['active', 'reloading']
         else 'update' if _hale_is_outdated
         else 'none' }}
    _hale_was_ready: "{{ _hale_state.status.ready }}"

- name: Refuse to replace a node's data
  ansible.builtin.fail:
    msg: >-
      cannot join: {{ hale_data_dir }} holds a node that
      {{ 'has left its cluster' if _hale_state.kind == 'left' else 'has run alone and has its own audit log' }};
      stop it, move the directory away and run again
  when: _hale_step == 'join' and _hale_state.kind != 'new'
