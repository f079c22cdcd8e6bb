target_sources(kedge_api PRIVATE api/kinds/budget.c api/kinds/price_list.c api/planning.c)
target_sources(kedge_cli PRIVATE cli/planning.c)
target_sources(kedge_metrics PRIVATE advice.c balancer.c forecast.c ledger.c load.c planning.c study.c subjects.c
  usage.c)
target_sources(kedge_resource PRIVATE kinds/budget.c kinds/price_list.c)
target_sources(kedge_scheduler PRIVATE balance.c trend.c)
