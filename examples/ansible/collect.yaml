# Copies the files and network facts of existing directors to this machine, and writes a lab for them. Changes nothing on the hosts.
- name: Collect the configuration
  hosts: directors
  gather_facts: false
  vars:
    config_folders: [/etc/keepalived, /etc/haproxy]
  tasks:
    - name: List the files
      ansible.builtin.find:
        paths: "{{ config_folders }}"
        recurse: true
        # The lab makes its own certificates.
        excludes: ["*.pem", "*.key"]
      register: found

    - name: Create the folders
      ansible.builtin.file:
        path: "{{ playbook_dir }}/collected/{{ item }}"
        state: directory
        mode: "0700"
      loop: ["", facts]
      delegate_to: localhost
      become: false

    - name: Fetch the files
      ansible.builtin.fetch:
        src: "{{ item.path }}"
        dest: "{{ playbook_dir }}/collected"
      loop: "{{ found.files }}"
      loop_control: { label: "{{ item.path }}" }

    - name: Restore their modes, which keepalived checks
      ansible.builtin.file:
        path: "{{ playbook_dir }}/collected/{{ inventory_hostname }}{{ item.path }}"
        mode: "{{ item.mode }}"
      loop: "{{ found.files }}"
      loop_control: { label: "{{ item.path }}" }
      delegate_to: localhost
      become: false

    - name: Read the addresses, routes and firewall marks
      ansible.builtin.shell: ip address; ip route; iptables-save -t mangle 2> /dev/null || true
      changed_when: false
      register: network

    - name: Save them
      ansible.builtin.copy:
        content: "{{ network.stdout }}\n"
        dest: "{{ playbook_dir }}/collected/facts/{{ inventory_hostname }}.txt"
        mode: "0600"
      delegate_to: localhost
      become: false

- name: Write the lab
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Run lvslab
      ansible.builtin.shell:
        cmd: "{{ lab | default('lab') }} import $(find . -name keepalived.conf -o -name haproxy.cfg | sort) --facts facts --dir ."
        chdir: "{{ playbook_dir }}/collected"
        creates: lab.yaml
