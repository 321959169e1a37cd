ansible:
  executor:
    args:
      ansible_playbook:
        - --inventory=${MOLECULE_PROJECT_DIRECTORY}/labs/shop/inventory.yml
  playbooks:
    converge: ../../site.yml

scenario:
  test_sequence: [destroy, create, converge, idempotence, verify, destroy]
