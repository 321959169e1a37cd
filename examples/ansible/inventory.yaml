all:
  vars:
    vip: 10.80.0.100
  children:
    directors:
      hosts:
        lb1: { address: 10.80.0.11, priority: 150 }
        lb2: { address: 10.80.0.12, priority: 100 }
    web:
      hosts:
        web1: { address: 10.80.0.21 }
        web2: { address: 10.80.0.22 }
