- name: Verify
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Test the cluster
      ansible.builtin.command:
        cmd: lab test shop
        chdir: ../..
      changed_when: false

    - name: Require that everything outlasts a reboot
      ansible.builtin.command:
        cmd: lab test shop --strict --grep rebooted
        chdir: ../..
      changed_when: false
