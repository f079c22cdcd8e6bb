---
# A witness does not have the cluster's state, so a node checks for it.
- name: Upgrade this machine
  when: kedge_has_turn
  block:
    - name: Stop after a failure in this cluster
      ansible.builtin.fail:
        msg: "{{ inventory_hostname }} was not upgraded, because {{ kedge_failed | join(', ') }} failed"
      when: kedge_failed | length > 0 and kedge_upgrade_timeout | int > 0

    - name: Wait until the cluster can spare this machine
      kedge.kedge.wait_for_cluster:
        timeout: "{{ kedge_upgrade_timeout }}"
        unless_down: "{{ not kedge_is_witness }}"
      delegate_to: "{{ kedge_hypervisors[0] if kedge_is_witness else inventory_hostname }}"
      when: kedge_upgrade_timeout | int > 0

    - name: Upgrade the package
      ansible.builtin.apt:
        deb: "{{ '/var/cache/apt/kedge.deb' if kedge_package_file else omit }}"
        name: "{{ omit if kedge_package_file else kedge_package_name }}"
        state: "{{ 'present' if kedge_package_file else 'latest' }}"
        install_recommends: false

    - name: Wait until the cluster has recovered
      kedge.kedge.wait_for_cluster:
        timeout: "{{ kedge_upgrade_timeout }}"
        upgraded: "{{ not kedge_is_witness }}"
      delegate_to: "{{ kedge_hypervisors[0] if kedge_is_witness else inventory_hostname }}"
      when: kedge_upgrade_timeout | int > 0
