---
kedge_is_witness: "{{ inventory_hostname == kedge_witness }}"
kedge_hypervisors: "{{ kedge_nodes | reject('eq', kedge_witness) | list }}"
kedge_machines: "{{ kedge_hypervisors + [kedge_witness] | select | list }}"
kedge_package_file: "{{ kedge_witness_deb if kedge_is_witness else kedge_deb }}"
kedge_package_name: "{{ 'kedge-witness' if kedge_is_witness else 'kedge' }}"
kedge_is_member: "{{ kedge_conf.stat.exists and kedge_program.stat.exists }}"
kedge_has_turn: "{{ (kedge_machines + [inventory_hostname]).index(inventory_hostname) == kedge_turn }}"
kedge_failed: "{{ ansible_play_hosts_all | difference(ansible_play_hosts) | intersect(kedge_machines) }}"
