- name: Add the VIP
  ansible.builtin.command: ifup --force lo:vip
  changed_when: true

- name: Restart keepalived
  ansible.builtin.systemd:
    name: keepalived
    state: restarted
    enabled: true
