# SPDX-License-Identifier: Apache-2.0
kedge_library(lan SOURCES assigned.c bridge.c bystander.c call_port.c call_verdict.c calls.c cipher.c device.c doubts.c drops.c dump.c filter.c filter_host.c filter_trusted.c forward.c frame.c gateway.c gateway_test.c guest_path.c heartbeat.c holder.c
  inspect.c ip.c lan.c interfaces.c learned.c links.c links_setting.c host_names.c managed.c networks.c next_hop.c nft.c nic_addresses.c own.c passage.c peer_route.c place.c policy.c port_reset.c ports.c reconcile.c service.c solicit.c trunk.c tables.c watch.c
  detours.c prefix.c routes.c
  LINK kedge_base PkgConfig::JSON PkgConfig::NETLINK PkgConfig::NFTABLES kedge_crypto Threads::Threads)
kedge_program(kedge-firewall SOURCES holder.c holder_main.c LINK kedge_base)
kedge_install_beside(kedge-firewall)
add_dependencies(kedge_lan kedge-firewall)
