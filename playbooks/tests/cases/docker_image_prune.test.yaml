defaults:
  facts: { disk: { used_percent: 95 } }
  results: { disk_is_full: { used_percent: 95 }, images_are_dangling: { stdout: "3f57d9401f8d" } }

cases:
  - name: removes only what has been unused for a week
    expect:
      outcome: runs
      steps: [prune_images, prune_build_cache]
      actions: { prune_images: "image prune --force --filter until=168h" }

  - name: keeps the layers while there is space
    facts: { disk: { used_percent: 60 } }
    expect: { outcome: declines, because: disk_is_still_full }

  - name: does not remove tagged images
    results: { images_are_dangling: { stdout: "" } }
    expect: { outcome: declines, because: images_are_dangling }
