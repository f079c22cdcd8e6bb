---
- name: Check which machines of the cluster are nodes
  ansible.builtin.stat:
    path: /var/lib/kedge/kedge.conf
  delegate_to: "{{ item }}"
  loop: "{{ kedge_hypervisors }}"
  register: kedge_found

- name: Remember them
  ansible.builtin.set_fact:
    kedge_members: "{{ kedge_found.results | selectattr('stat.exists') | map(attribute='item') }}"

- name: Create the cluster
  ansible.builtin.command:
    argv: "{{ ['kedge', 'init', '--cluster', kedge_cluster] + kedge_options }}"
    creates: /var/lib/kedge/kedge.conf
  when: kedge_members | length == 0 and inventory_hostname == kedge_hypervisors[0]

# Whoever has the token can join. So it comes by standard input, and no task that has it is logged. What went wrong is
# told by the last one.
- name: Join it
  when: kedge_members | length > 0 or inventory_hostname != kedge_hypervisors[0]
  block:
    - name: Get a token
      ansible.builtin.command:
        argv: [kedge, token]
      delegate_to: "{{ (kedge_members + kedge_hypervisors)[0] }}"
      register: kedge_token
      changed_when: false
      failed_when: false
      no_log: true

    - name: Join the cluster
      ansible.builtin.command:
        argv: "{{ ['kedge', 'join'] + kedge_options + ['-'] }}"
        stdin: "{{ kedge_token.stdout }}"
        creates: /var/lib/kedge/kedge.conf
      when: kedge_token.rc == 0
      register: kedge_join
      failed_when: false
      throttle: 1
      no_log: true

    - name: Check whether it has joined
      ansible.builtin.fail:
        msg: "{{ kedge_token.stderr or kedge_join.stderr }}"
      when: not ansible_check_mode and (kedge_token.rc != 0 or kedge_join.rc != 0)
