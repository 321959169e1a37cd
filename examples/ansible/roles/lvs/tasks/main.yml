- name: Set up a web server
  ansible.builtin.import_tasks: server.yml
  when: "'webservers' in group_names"

- name: Set up a director
  ansible.builtin.import_tasks: director.yml
  when: "'directors' in group_names"
