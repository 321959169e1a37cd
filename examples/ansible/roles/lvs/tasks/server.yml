- name: Install nginx
  ansible.builtin.apt:
    name: nginx
    cache_valid_time: 86400

- name: Accept the VIP without answering ARP requests for it
  ansible.builtin.template:
    src: vip.j2
    dest: /etc/network/interfaces.d/vip
    mode: "0644"
  notify: Add the VIP
