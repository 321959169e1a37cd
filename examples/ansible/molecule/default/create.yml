- name: Create
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Write the lab
      ansible.builtin.command:
        cmd: lab init shop --blank --inventory hosts.ini
        chdir: ../..
        creates: labs/shop/lab.yaml

    - name: Start the lab
      ansible.builtin.command:
        cmd: lab up shop
        chdir: ../..
      changed_when: true
