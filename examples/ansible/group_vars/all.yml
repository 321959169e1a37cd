ansible_user: deploy
lvs_vip: 192.0.2.100
