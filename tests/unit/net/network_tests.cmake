# SPDX-License-Identifier: Apache-2.0
kedge_test(unit_addresses SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_addresses.c ${CMAKE_SOURCE_DIR}/agent/host/address_list.c
  LINK kedge_lan)
kedge_test(unit_network_tests SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_network_tests.c ${lan_help} LINK kedge_lan)
kedge_test(unit_network_faults SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_network_faults.c LINK kedge_node)
