name: |hunter2
  x
