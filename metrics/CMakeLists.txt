kedge_library(metrics_history SOURCES history.c LINK kedge_base)
kedge_library(metrics SOURCES
  export.c
  failovers.c
  families.c
  host.c
  lane.c
  messages.c
  metrics.c
  planning/advice.c
  planning/balancer.c
  planning/forecast.c
  planning/ledger.c
  planning/load.c
  planning/planning.c
  planning/study.c
  planning/subjects.c
  planning/usage.c
  projects.c
  push.c
  query.c
  sample.c
  series.c
  sets.c
  view.c
  LINK kedge_metrics_history kedge_encryption kedge_gitops kedge_job kedge_resource)
