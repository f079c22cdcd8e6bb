# SPDX-License-Identifier: Apache-2.0
# Chooses the C compiler before project(), unless CC or CMAKE_C_COMPILER names one: cc if it accepts C23, and otherwise
# clang-19, as on Debian 12. A cross build names its triplet in CMAKE_C_COMPILER_TARGET.
function(kedge_accepts_c23 result compiler)
  execute_process(COMMAND ${compiler} -std=gnu23 -E -x c /dev/null RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
  if(NOT status EQUAL 0)
    set(${result} FALSE PARENT_SCOPE)
  endif()
endfunction()

if(NOT CMAKE_C_COMPILER AND "$ENV{CC}" STREQUAL "")
  set(kedge_cc cc)
  if(CMAKE_C_COMPILER_TARGET)
    set(kedge_cc ${CMAKE_C_COMPILER_TARGET}-gcc)
  endif()
  find_program(CMAKE_C_COMPILER NAMES ${kedge_cc} clang-19 VALIDATOR kedge_accepts_c23)
  if(NOT CMAKE_C_COMPILER)
    unset(CMAKE_C_COMPILER CACHE)
    message(FATAL_ERROR " No compiler for C23 (GCC 14 or clang 19) was found: run deploy/install-deps.sh build")
  endif()
endif()

# After project(), refuses a compiler older than KEDGE_OLDEST_COMPILER, which a preset sets to a value such as "GCC 16".
# The leading space of a message keeps it on one line.
function(kedge_check_compiler)
  string(REPLACE GNU GCC family "${CMAKE_C_COMPILER_ID}")
  string(REPLACE Clang clang family "${family}")
  set(oldest "clang 19")
  if(KEDGE_OLDEST_COMPILER)
    set(oldest ${KEDGE_OLDEST_COMPILER})
    unset(KEDGE_OLDEST_COMPILER CACHE) # the quickstart shares its directory with a preset
  elseif(family STREQUAL GCC)
    set(oldest "GCC 14")
  endif()
  if(NOT oldest MATCHES "^${family} ([0-9]+)$" OR CMAKE_C_COMPILER_VERSION VERSION_LESS CMAKE_MATCH_1)
    message(FATAL_ERROR " ${CMAKE_C_COMPILER} is ${family} ${CMAKE_C_COMPILER_VERSION}, but this build needs ${oldest}: "
                        "install it (see CONTRIBUTING.md), and remove ${CMAKE_BINARY_DIR}")
  endif()
endfunction()
