# Renders each director's files on this machine, and tests them together. No host is contacted.
- name: Render the configuration
  hosts: directors
  connection: local
  gather_facts: false
  tasks:
    - name: Create the folder
      ansible.builtin.file:
        path: "{{ playbook_dir }}/rendered/{{ inventory_hostname }}"
        state: directory
        mode: "0700"

    - name: Render the templates
      ansible.builtin.template:
        src: "{{ item }}.j2"
        dest: "{{ playbook_dir }}/rendered/{{ inventory_hostname }}/{{ item }}"
        mode: "0644"
      loop: [keepalived.conf, haproxy.cfg]

- name: Test the configuration
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Run lvslab
      ansible.builtin.shell:
        cmd: "{{ lab | default('lab') }} test rendered/*/keepalived.conf rendered/*/haproxy.cfg --report report"
        chdir: "{{ playbook_dir }}"
      changed_when: false
