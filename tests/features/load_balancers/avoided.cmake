kedge_test(unit_avoided SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_avoided.c
  ${CMAKE_SOURCE_DIR}/features/load_balancers/holder.c LINK kedge_job kedge_scheduler)
