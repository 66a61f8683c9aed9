---
- name: Create a staging directory
  ansible.builtin.tempfile:
    state: directory
    prefix: hale-
  register: _hale_staging

- name: Install from the staging directory
  vars:
    _hale_staged_package: "{{ _hale_staging.path }}/hale{{ hale_package | splitext | last }}"
  block:
    - name: Install the package
      when: _hale_needs_install and hale_package | length > 0
      block:
        - name: Upload the package
          ansible.builtin.copy:
            src: "{{ _hale_artifact_file.stat.path | realpath }}"
            dest: "{{ _hale_staged_package }}"
            mode: "0600"
          diff: false

        # The package modules compare only versions, so they would skip another build of the same one.
        - name: Run the package manager
          ansible.builtin.command:
            argv: "{{ (_hale_apt if hale_package.endswith('.deb') else _hale_rpm) + [_hale_staged_package] }}"
          environment:
            DEBIAN_FRONTEND: noninteractive
          vars:
            _hale_apt:
              - apt-get
              - install
              - --yes
              - --reinstall
              - --allow-downgrades
              - --option=Dpkg::Options::=--force-confold
              - --option=DPkg::Lock::Timeout=120
            _hale_rpm: [rpm, --upgrade, --replacepkgs, --oldpackage]
          changed_when: true

    - name: Install the binary
      when: _hale_needs_install and hale_binary | length > 0
      block:
        - name: Copy the binary
          ansible.builtin.copy:
            src: "{{ _hale_artifact_file.stat.path | realpath }}"
            dest: /usr/bin/hale
            owner: root
            mode: "0755"
          diff: false

        # The package's path, so that a later package replaces the file.
        - name: Copy the unit
          ansible.builtin.copy:
            src: hale.service
            dest: /usr/lib/systemd/system/
            owner: root
            mode: "0644"

    # The node reads them too, so their checks must not have the names of the role's.
    - name: Stage the host's own files of conf.d
      ansible.builtin.shell: |
        mkdir -m 755 conf.d
        [ ! -d /etc/hale/conf.d ] || find /etc/hale/conf.d/ -maxdepth 1 -name '*.toml' -exec cp -pL -t conf.d {} +
      args:
        chdir: "{{ _hale_staging.path }}"
      changed_when: false

    - name: Stage the configuration
      ansible.builtin.import_tasks: write_settings.yml
      diff: false
      vars:
        _hale_settings_dir: "{{ _hale_staging.path }}"

    # systemd reads the variables, as it does for the unit.
    - name: Validate the configuration
      ansible.builtin.command:
        argv:
          - systemd-run
          - --quiet
          - --pipe
          - --collect
          - --property=EnvironmentFile={{ _hale_staging.path }}/hale.env
          - /usr/bin/hale
          - config
          - check
          - "{{ _hale_staging.path }}/hale.toml"
      changed_when: false

    - name: Create /etc/hale and its conf.d
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        owner: root
        mode: "0755"
      loop: [/etc/hale, /etc/hale/conf.d]

    - name: Install the configuration
      ansible.builtin.import_tasks: write_settings.yml
      diff: false
      vars:
        _hale_settings_dir: /etc/hale
  always:
    - name: Remove the staging directory
      ansible.builtin.file:
        path: "{{ _hale_staging.path }}"
        state: absent
      diff: false
