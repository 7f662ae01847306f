sandbox:
  cgroup: psych
