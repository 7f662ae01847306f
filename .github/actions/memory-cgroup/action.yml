name: Memory cgroup
description: Lets the memory test create cgroups with a memory cap, in a privileged container on cgroup v2.
runs:
  using: composite
  steps:
    # A cgroup that has processes cannot give its children a controller, so the container's processes move to a child first.
    - run: |
        root=/sys/fs/cgroup
        [[ -e $root/cgroup.controllers ]] || exit 0
        mkdir -p $root/job
        mapfile -t processes <$root/cgroup.procs
        for process in "${processes[@]}"; do
          echo "$process" >$root/job/cgroup.procs || true # it may have exited
        done
        echo +memory >$root/cgroup.subtree_control
        echo "PSYCH_MEMORY_CGROUP=$root" >>"$GITHUB_ENV"
      shell: bash
