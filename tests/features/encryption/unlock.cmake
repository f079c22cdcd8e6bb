# SPDX-License-Identifier: Apache-2.0
# The test defines the calls that reach a provider, so the linker does not take them from the libraries.
kedge_test(unit_unlock SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_unlock.c LINK kedge_encryption)
kedge_test(unit_swap SOURCES ${CMAKE_CURRENT_LIST_DIR}/test_swap.c LINK kedge_encryption kedge_store)
