kedge_library(snapshots SOURCES
  clone.c
  copies.c
  erase.c
  former.c
  links.c
  quota.c
  scrub.c
  shadows.c
  upkeep.c
  view.c
  LINK kedge_backup)

target_link_libraries(kedge_features_api PUBLIC kedge_snapshots)
