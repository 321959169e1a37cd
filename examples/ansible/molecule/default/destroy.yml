- name: Destroy
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Remove the lab
      ansible.builtin.command:
        cmd: lab down shop --force
        chdir: ../..
      changed_when: true
