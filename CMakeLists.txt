# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 3.25...4.4) # Debian 12 builds its package with 3.25
include(deploy/cmake/compiler.cmake)
project(kedge VERSION 0.13.0 LANGUAGES C)
kedge_check_compiler()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON) # GNU C23: cleanup attribute, getrandom, pidfd
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
option(KEDGE_SANITIZE "comma-separated sanitizers (address,undefined or thread)" "")
option(KEDGE_WERROR "treat warnings as errors; off for users, whose compiler may be newer" OFF)
option(KEDGE_FUZZ "build the fuzzers of tests/fuzz, which needs clang" OFF)
set(KEDGE_SIM_OPTIMIZATION -O2 CACHE STRING "optimization flag of the simulators")
# Guests are x86-64, and so are nodes. Other processors can run the client and the witness.
string(COMPARE EQUAL "${CMAKE_SYSTEM_PROCESSOR}" x86_64 KEDGE_IS_X86)

include(GNUInstallDirs)
include(deploy/cmake/dependencies.cmake)
include(deploy/cmake/targets.cmake)

enable_testing()
add_custom_target(product) # everything except tests and benchmarks
foreach(directory base proto net store consensus volume hypervisor agent cli features)
  add_subdirectory(${directory})
  kedge_add_to_product(${directory})
endforeach()
add_subdirectory(tests)
add_subdirectory(bench)
