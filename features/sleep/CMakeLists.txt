kedge_library(sleep_rules SOURCES decide.c need.c LINK kedge_planning_rules)
kedge_library(sleep_wol SOURCES wol.c LINK kedge_lan)
target_link_libraries(kedge_features_api PUBLIC kedge_sleep_rules kedge_sleep_wol)
