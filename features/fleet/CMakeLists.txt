kedge_library(fleet_protocol SOURCES protocol.c results.c revocation.c scan_documents.c scan_secrets.c LINK kedge_resource)
kedge_library(fleet SOURCES process.c LINK kedge_fleet_protocol kedge_host)
pkg_check_modules(FLEET_TLS REQUIRED IMPORTED_TARGET GLOBAL openssl>=3.0)
kedge_library(fleet_channel SOURCES channel.c LINK kedge_fleet_protocol PkgConfig::FLEET_TLS)
kedge_library(fleet_rules SOURCES addresses.c releases.c rings.c sanitize.c LINK kedge_fleet_protocol kedge_resource_files)
kedge_program(kedge-fleet SOURCES main.c hub.c hub_connections.c hub_rivals.c hub_rollouts.c hub_versions.c hub_sites.c hub_status.c
  hub_offers.c hub_problems.c hub_runs.c hub_reports.c hub_revocations.c hub_witnesses.c uplink_alerts.c uplink_apply.c uplink_witness.c witness_host.c
  uplink.c uplink_availability.c uplink_documents.c uplink_health.c uplink_io.c uplink_proxy.c uplink_report.c uplink_rollouts.c
  LINK kedge_fleet_channel kedge_fleet_rules kedge_net kedge_scheduler)
kedge_install_beside(kedge-fleet)
add_dependencies(kedge_fleet kedge-fleet)

target_link_libraries(kedge_features_api PUBLIC kedge_fleet)
