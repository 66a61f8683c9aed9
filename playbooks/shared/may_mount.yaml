summary: Check that a mount would hide no files and not interfere with disk work or a cluster manager.
parameters:
  path: { type: text, description: The mount point. }
steps:
  - name: mount_point_is_empty
    type: command
    argv: [nsenter, --target, "1", --mount, --,
      find, -H, "${with.path}", -mindepth, "1", -not, -name, lost+found, -print, -quit]
    expect: result.stdout == ''
    fail_action: escalate
    reason: The mount would hide the files that were written there.
  - name: no_disk_tool_is_running
    type: process
    match:
      cmdline: >-
        (?x) ^(\S*/)? ( fsck\S* | e2fsck | xfs_\S+ | btrfs | mkfs\S* | mke2fs | resize2fs | tune2fs | dd | ddrescue
        | badblocks | parted | [cs]?fdisk | s?gdisk | cryptsetup | mdadm\s--(create|grow|assemble)
        | lvm | (lv|vg|pv)(change|convert|create|extend|move|reduce|remove|rename|resize) ) (\s|$)
    expect: result.count == 0
    fail_action: escalate
    reason: An operator may have unmounted it to work on the disk.
  - name: no_cluster_manager_is_running
    type: process
    match: { cmdline: '^(\S*/)?(pacemakerd|corosync|rgmanager|cman|sanlock|dlm_controld|had)( |$)' }
    expect: result.count == 0
    fail_action: escalate
    reason: A second mount would destroy a file system that another node has mounted.
