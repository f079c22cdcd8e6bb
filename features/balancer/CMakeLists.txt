kedge_library(lan_services SOURCES lan/arp.c lan/balancer.c lan/gate.c lan/probe.c lan/services.c lan/vpn.c
  LINK kedge_lan)

target_sources(kedge_api PRIVATE api/kinds/load_balancer.c api/kinds/vpn.c api/service_backends.c api/service_holders.c
  api/service_view.c api/services.c)
target_sources(kedge_resource PRIVATE kinds/load_balancer.c kinds/vpn.c)
target_sources(kedge_scheduler PRIVATE holder.c)
