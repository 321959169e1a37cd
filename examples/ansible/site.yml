- name: Set up the cluster
  hosts: directors:webservers
  become: true
  roles: [lvs]
