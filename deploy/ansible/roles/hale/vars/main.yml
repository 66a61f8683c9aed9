---
_hale_artifact: "{{ (hale_package or hale_binary) | expanduser }}"
_hale_admin_token_file: "{{ hale_tokens_dir | expanduser }}/{{ hale_admin }}.token"
_hale_admin_token: >-
  {{ hale_admin_token or (lookup('ansible.builtin.file', _hale_admin_token_file | realpath)
     if _hale_admin_token_file is file else '') }}
# In memory, so that an interrupted run leaves no token on a disk.
_hale_join_token_file: /run/hale-join.token
_hale_poll_interval: 2
# Whether write_settings.yml has changed a file, or would.
_hale_has_new_settings: >-
  {{ [_hale_toml_file, _hale_checks_file, _hale_checks_removal, _hale_env_file] | select('changed') | list | length > 0 }}

# The fact _hale_state is what files/inspect last found on a host.
# The files as they are now. /etc/hale/ansible.json has them as they were at the node's last start.
_hale_record:
  artifact: "{{ _hale_artifact_file.stat.checksum }}"
  program: "{{ _hale_state.program }}"
  settings: "{{ _hale_state.settings }}"
# The hosts of this play that have not failed, with their states.
_hale_play: >-
  {{ dict(ansible_play_batch | zip(ansible_play_batch | map('extract', hostvars, '_hale_state')))
     | dict2items('host', 'state') }}
