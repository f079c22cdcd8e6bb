kedge_library(notification SOURCES delivery.c message.c LINK kedge_job kedge_resource)

target_sources(kedge-worker PRIVATE worker/notify.c)
target_link_libraries(kedge_features_api PUBLIC kedge_notification)
target_sources(kedge_cli PRIVATE cli/notify.c)
