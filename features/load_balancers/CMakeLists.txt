kedge_library(lan_services SOURCES lan/arp.c lan/balancer.c lan/gate.c lan/probe.c lan/vacancy.c lan/services.c
  lan/trial.c lan/vpn.c LINK kedge_lan)

kedge_library(holder SOURCES holder.c LINK kedge_proto)
target_link_libraries(kedge_features_api PUBLIC kedge_lan_services kedge_holder)
