kedge_library(planning_rules SOURCES balance.c balance_pack.c balance_reserve.c search.c trend.c LINK kedge_scheduler)
kedge_library(planning SOURCES advice.c balancer.c forecast.c ledger.c load.c mover.c planning.c pools.c study.c subjects.c usage.c
  LINK kedge_metrics kedge_planning_rules)
target_link_libraries(kedge_features_api PUBLIC kedge_planning)
