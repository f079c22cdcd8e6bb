---
- name: Check which machines of the cluster are nodes
  ansible.builtin.stat:
    path: /var/lib/kedge/kedge.conf
  delegate_to: "{{ item }}"
  loop: "{{ kedge_hypervisors }}"
  register: kedge_found

# With an address, kedge token keeps running and connects to the witness, so its output is read from a file. As in
# join.yml, no task that has the token is logged.
- name: Join the cluster as its witness
  when: not ansible_check_mode
  vars:
    kedge_joined: "{{ kedge_found.results | selectattr('stat.exists') | map(attribute='item') | list }}"
    kedge_inviter: "{{ (kedge_joined + kedge_hypervisors)[0] }}"
    kedge_relay: "{{ '--address ' ~ kedge_witness_address | quote if kedge_witness_address else '' }}"
  block:
    - name: Create a private directory for the token
      ansible.builtin.tempfile:
        state: directory
        path: /run
        prefix: kedge-token.
      delegate_to: "{{ kedge_inviter }}"
      register: kedge_directory

    - name: Invite the witness
      ansible.builtin.shell:
        cmd: kedge token --role witness --expires 5m {{ kedge_relay }} >token 2>errors; touch done
        chdir: "{{ kedge_directory.path }}"
      delegate_to: "{{ kedge_inviter }}"
      async: 330
      poll: 0
      changed_when: true

    - name: Get the token
      ansible.builtin.shell:
        cmd: timeout 60 sh -c 'until test -s token || test -e done; do sleep 0.2; done'; cat errors >&2; grep . token
        chdir: "{{ kedge_directory.path }}"
      delegate_to: "{{ kedge_inviter }}"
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
      no_log: true

    - name: Check whether it has joined
      ansible.builtin.fail:
        msg: "{{ kedge_token.stderr if kedge_token.rc != 0 else kedge_join.stderr }}"
      when: kedge_token.rc != 0 or kedge_join.rc != 0

  always:
    - name: Remove the token
      ansible.builtin.file:
        path: "{{ kedge_directory.path }}"
        state: absent
      delegate_to: "{{ kedge_inviter }}"
      when: kedge_directory.path is defined
