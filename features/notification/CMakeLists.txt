kedge_library(notification SOURCES delivery.c message.c LINK kedge_job kedge_resource)

target_sources(kedge-worker PRIVATE worker/notify.c)
target_sources(kedge_api PRIVATE api/kinds/notification.c api/notifier.c api/notifier_test.c)
target_sources(kedge_cli PRIVATE cli/notify.c)
target_sources(kedge_resource PRIVATE kinds/notification.c)
