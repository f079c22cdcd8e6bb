# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 3.25)
project(kedge VERSION 0.6.0 LANGUAGES C)

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_EXTENSIONS ON) # GNU C11: cleanup attribute, getrandom, pidfd
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
option(KEDGE_SANITIZE "comma-separated sanitizers (address,undefined or thread)" "")
option(KEDGE_WERROR "treat warnings as errors; off for users, whose compiler may be newer" OFF)
option(KEDGE_FUZZ "build the fuzzers of tests/fuzz, which needs clang" OFF)
set(KEDGE_SIM_OPTIMIZATION -O2 CACHE STRING "optimization flag of the simulators")

include(GNUInstallDirs)
include(cmake/dependencies.cmake)
include(cmake/targets.cmake)

enable_testing()
foreach(folder base proto resource policy storage net store scheduler consensus lan health hypervisor guard volume repository firmware node host devices migration image worker job backup power pki keys gitops fleet encryption auth identity audit metrics notification api agent web container convert support cli tests bench)
  if(EXISTS ${CMAKE_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
add_subdirectory(ui ui-cmake) # ui/ in the build directory holds only the files that are served
