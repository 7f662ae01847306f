name: yes
count: true
