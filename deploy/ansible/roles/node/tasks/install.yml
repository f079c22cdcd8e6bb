---
- name: Check whether Kedge is installed
  ansible.builtin.stat:
    path: /usr/bin/kedge
  register: kedge_program

- name: Add the backports of Debian 12
  ansible.builtin.copy:
    dest: /etc/apt/{{ item.file }}
    content: "{{ item.content }}"
    mode: "0644"
  loop:
    - file: sources.list.d/backports.list
      content: |
        deb {{ kedge_backports }} bookworm-backports main
    - file: preferences.d/kedge
      content: |
        Package: src:libvirt src:qemu src:raft src:ipxe src:seabios
        Pin: release n=bookworm-backports
        Pin-Priority: 500
  loop_control:
    label: "{{ item.file }}"
  when: ansible_facts.distribution_major_version == "12" and kedge_backports | length > 0 and not kedge_is_witness
  register: kedge_sources

- name: Get the key of the repository
  ansible.builtin.get_url:
    url: "{{ kedge_repository }}/kedge.gpg"
    dest: /usr/share/keyrings/kedge.gpg
    mode: "0644"
  when: kedge_repository | length > 0

- name: Add the repository
  ansible.builtin.copy:
    dest: /etc/apt/sources.list.d/kedge.list
    content: |
      deb [signed-by=/usr/share/keyrings/kedge.gpg] {{ kedge_repository }}/ ./
    mode: "0644"
  when: kedge_repository | length > 0
  register: kedge_list

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ kedge_package_file }}"
    dest: /var/cache/apt/kedge.deb
    mode: "0644"
  when: kedge_package_file | length > 0
  register: kedge_copy

- name: Fetch the package lists
  ansible.builtin.apt:
    update_cache: true
  changed_when: false
  when:
    - not ansible_check_mode
    - kedge_sources is changed or kedge_list is changed or kedge_upgrade | bool or not kedge_program.stat.exists

# For a member of a cluster, this only determines whether upgrade.yml has anything to do.
- name: Install the package
  ansible.builtin.apt:
    deb: "{{ '/var/cache/apt/kedge.deb' if kedge_package_file else omit }}"
    name: "{{ omit if kedge_package_file else kedge_package_name }}"
    state: "{{ 'latest' if kedge_upgrade | bool and not kedge_package_file else 'present' }}"
    install_recommends: false
  check_mode: "{{ ansible_check_mode or kedge_is_member }}"
  register: kedge_install
  # In check mode the tasks above did nothing, and apt would miss it.
  when: not ansible_check_mode or not (kedge_sources is changed or kedge_list is changed or kedge_copy is changed)
