kedge_library(links SOURCES choice.c prober.c routes.c LINK kedge_lan)
target_link_libraries(kedge_features_api PUBLIC kedge_links)
