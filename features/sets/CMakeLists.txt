kedge_library(sets SOURCES set_scale.c set_steps.c LINK kedge_scheduler)
target_link_libraries(kedge_features_api PUBLIC kedge_sets)
