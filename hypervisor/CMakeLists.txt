# SPDX-License-Identifier: Apache-2.0
# kedge-hypervisor.so: a module, so that a node that runs no VMs never has libvirt in its memory. Only its table of
# operations is visible; what comes out of the static libraries is not.
kedge_library(hypervisor_parts SOURCES buses_xml.c cards.c clock_xml.c connection.c cpu.c cpu_xml.c domain_xml.c events.c examine.c host.c incoming_xml.c
  firmware.c guest_agent.c qemu_log.c quick_start.c platform_xml.c xml.c jobs.c lane.c leftovers.c loop.c migrate.c module.c probe.c threads.c
  account.c group_acl.c hotplug.c monitor_drain.c passthrough.c running.c online.c qos_xml.c rehearsal.c roms.c scope.c tune.c
  LINK kedge_base kedge_crypto kedge_health kedge_lan PkgConfig::JSON PkgConfig::VIRT PkgConfig::VIRT_QEMU
  PkgConfig::XML Threads::Threads)
add_library(kedge-hypervisor MODULE module.c)
target_link_libraries(kedge-hypervisor PRIVATE kedge_hypervisor_parts)
target_link_options(kedge-hypervisor PRIVATE -Wl,--exclude-libs,ALL -Wl,-z,nodelete)
set_target_properties(kedge-hypervisor PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}
  C_VISIBILITY_PRESET hidden)
kedge_install_beside(kedge-hypervisor)

if(KEDGE_IS_X86)
  add_subdirectory(firmware)
  add_dependencies(kedge-hypervisor kedge-firmware)
endif()
add_subdirectory(health)
