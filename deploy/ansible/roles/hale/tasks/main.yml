---
- name: Compare the host with the variables
  ansible.builtin.import_tasks: compare.yml

- name: Find the cluster
  ansible.builtin.import_tasks: find_cluster.yml

- name: Report the next step
  ansible.builtin.debug:
    msg: "{{ _hale_step }}"
  changed_when: true
  when: _hale_step != 'none'

- name: Change the hosts
  when: not ansible_check_mode
  block:
    - name: Prepare the hosts that have no running member
      ansible.builtin.include_tasks: prepare.yml
      when: _hale_step in ['create', 'join', 'start']

    - name: Create the cluster
      ansible.builtin.include_tasks: create.yml
      when: _hale_step == 'create'

    # All at once, because none is ready without a quorum.
    - name: Start the members
      ansible.builtin.include_tasks: start.yml
      when: _hale_step in ['create', 'start']

    # Before the restarts, so that a rebuilt voter is back when another one stops.
    - name: Join the new hosts
      ansible.builtin.include_tasks: join.yml
      when: _hale_step == 'join'

    # Includes with different loop items are separate, and the linear strategy runs them in turn.
    # A node that an earlier update broke comes first, so that repeating the run breaks no other.
    - name: Update the members that are not ready, one at a time
      ansible.builtin.include_tasks: update.yml
      loop: ["{{ inventory_hostname }}"]
      loop_control:
        loop_var: _hale_turn
      when: _hale_step == 'update' and not _hale_was_ready

    - name: Update the ready members, one at a time
      ansible.builtin.include_tasks: update.yml
      loop: ["{{ inventory_hostname }}"]
      loop_control:
        loop_var: _hale_turn
      when: _hale_step == 'update' and _hale_was_ready

    - name: Wait for the unchanged members
      ansible.builtin.include_tasks: wait.yml
      when: not _hale_state.status.ready

- name: Start the node at boot
  ansible.builtin.systemd:
    name: hale.service
    enabled: true
  when: not ansible_check_mode or _hale_step == 'none'

- name: Add the users
  ansible.builtin.include_tasks: users.yml
  when: hale_users | length > 0
