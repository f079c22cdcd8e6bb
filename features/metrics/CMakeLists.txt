kedge_library(metrics_history SOURCES history.c LINK kedge_base)
kedge_library(metrics SOURCES
  export.c
  failovers.c
  families.c
  host.c
  lane.c
  messages.c
  metrics.c
  projects.c
  push.c
  query.c
  sample.c
  series.c
  view.c
  LINK kedge_metrics_history kedge_api)

target_sources(kedge-worker PRIVATE worker/oauth2.c worker/remote_write.c)
target_link_libraries(kedge_features_api PUBLIC kedge_metrics)
target_sources(kedge_cli PRIVATE cli/metrics.c)
target_sources(kedge_worker PRIVATE worker/push.c)
