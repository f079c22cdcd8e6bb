# SPDX-License-Identifier: Apache-2.0
kedge_test(unit_lan SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_lan.c ${lan_help} LINK kedge_lan)
kedge_test(unit_lan_places SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_lan_places.c ${lan_help} LINK kedge_lan)
kedge_test(unit_managed SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_managed.c LINK kedge_lan)
kedge_test(unit_lan_vhost SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_lan_vhost.c ${lan_help} LINK kedge_lan)
kedge_test(unit_lan_reconcile SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_lan_reconcile.c ${lan_help} LINK kedge_lan)
target_link_options(unit_lan_reconcile PRIVATE -Wl,--wrap=lan_solicit_departed)
kedge_test(unit_lan_services SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_lan_services.c ${lan_help} LINK kedge_lan_services)
kedge_test(unit_nics SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_nics.c ${lan_help} LINK kedge_host)
