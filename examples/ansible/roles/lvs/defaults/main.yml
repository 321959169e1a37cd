lvs_interface: "{{ ansible_facts.default_ipv4.interface }}"
lvs_router_id: 51
