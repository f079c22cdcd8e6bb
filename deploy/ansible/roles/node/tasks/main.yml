---
- name: Check whether this machine is a node
  ansible.builtin.stat:
    path: /var/lib/kedge/kedge.conf
  register: kedge_conf

- name: Install Kedge
  ansible.builtin.include_tasks: install.yml

# All hosts take each step together, so clusters are upgraded in parallel, and each one machine at a time.
- name: Upgrade one machine after the other
  ansible.builtin.include_tasks: upgrade.yml
  loop: "{{ range(kedge_machines | union([inventory_hostname]) | length) | list }}"
  loop_control:
    loop_var: kedge_turn
  when: kedge_is_member and kedge_install is changed and not ansible_check_mode

- name: Create or join the cluster
  ansible.builtin.include_tasks: join.yml
  when: not kedge_conf.stat.exists and not kedge_is_witness

- name: Add the witness
  ansible.builtin.include_tasks: witness.yml
  when: not kedge_conf.stat.exists and kedge_is_witness
