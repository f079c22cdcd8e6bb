kedge_library(job SOURCES call.c files.c hub_download.c image_download.c leader.c process.c runner.c view_tool.c
  LINK kedge_service kedge_worker)
add_dependencies(kedge_job kedge-worker)
