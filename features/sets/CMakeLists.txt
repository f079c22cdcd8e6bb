target_sources(kedge_api PRIVATE api/kinds/vm_set.c api/vm_set_demand.c api/vm_set_members.c api/vm_set_template.c
  api/vm_sets.c)
target_sources(kedge_cli PRIVATE cli/vm_set.c)
target_sources(kedge_metrics PRIVATE sets.c)
target_sources(kedge_resource PRIVATE kinds/vm_set.c)
target_sources(kedge_scheduler PRIVATE set_scale.c set_steps.c)
