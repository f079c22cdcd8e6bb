kedge_program(kedged SOURCES
  address.c
  clock.c
  config.c
  consensus.c
  crashes.c
  iteration.c
  fallocate.c
  folder.c
  founding.c
  address_check.c
  hung.c
  kedged.c descriptors.c
  level.c
  link_counts.c
  machine_check.c
  memory.c
  next_hops.c
  out.c
  pki.c
  port.c
  raft_log.c
  recovery.c
  refusals.c
  reserve.c
  rooms.c
  self.c
  service_loop.c
  service_port.c
  service_status.c
  slow.c
  started.c
  storage.c
  vitals.c
  vm_start.c
  vm_waits.c
  witness.c
  LINK kedge_api PkgConfig::INIH)
kedge_install_beside(kedged)
add_dependencies(kedged kedge-records)

add_subdirectory(api)
add_subdirectory(devices)
add_subdirectory(guard)
add_subdirectory(host)
add_subdirectory(image)
add_subdirectory(job)
add_subdirectory(migration)
add_subdirectory(node)
add_subdirectory(pki)
add_subdirectory(power)
add_subdirectory(scheduler)
add_subdirectory(service)
add_subdirectory(worker)
