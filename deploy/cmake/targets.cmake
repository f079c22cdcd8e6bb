# SPDX-License-Identifier: Apache-2.0
# kedge_library(NAME SOURCES... LINK...) and kedge_test(NAME SOURCES... LINK...): every target gets the same flags.
if(KEDGE_WERROR)
  add_compile_options(-Werror)
endif()
add_library(kedge_flags INTERFACE)
target_include_directories(kedge_flags INTERFACE ${CMAKE_SOURCE_DIR})
target_compile_definitions(kedge_flags INTERFACE _GNU_SOURCE)
target_compile_options(kedge_flags INTERFACE -Wall -Wextra -Wvla -Wshadow -Wstrict-prototypes
  -Wmissing-prototypes -Wpointer-arith -Wwrite-strings -Wformat=2 -Wno-format-nonliteral -fno-common
  -fstack-protector-strong -fPIC)
if(KEDGE_SANITIZE)
  target_compile_definitions(kedge_flags INTERFACE KEDGE_SANITIZED)
  target_compile_options(kedge_flags INTERFACE -fsanitize=${KEDGE_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  target_link_options(kedge_flags INTERFACE -fsanitize=${KEDGE_SANITIZE})
endif()
if(KEDGE_FUZZ) # what fuzzers call must say which way it went
  target_compile_options(kedge_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()

# One library per folder: kedge_library(net SOURCES a.c b.c LINK kedge_base PkgConfig::UV)
function(kedge_library name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_library(kedge_${name} STATIC ${A_SOURCES})
  target_link_libraries(kedge_${name} PUBLIC kedge_flags ${A_LINK})
endfunction()

function(kedge_program name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_executable(${name} ${A_SOURCES})
  target_link_libraries(${name} PRIVATE kedge_flags ${A_LINK})
endfunction()

# Make the target "product" depend on all targets in and below a directory.
function(kedge_add_to_product directory)
  get_directory_property(targets DIRECTORY ${directory} BUILDSYSTEM_TARGETS)
  get_directory_property(children DIRECTORY ${directory} SUBDIRECTORIES)
  foreach(target ${targets})
    add_dependencies(product ${target})
  endforeach()
  foreach(child ${children})
    kedge_add_to_product(${child})
  endforeach()
endfunction()

# Programs of a node lie side by side: kedged looks for the others, and for the module, in its own folder.
function(kedge_install_beside name)
  install(TARGETS ${name} DESTINATION ${CMAKE_INSTALL_LIBEXECDIR}/kedge)
endfunction()

# A cmocka program below tests/, run by ctest: kedge_test(unit_net SOURCES test_net.c LINK kedge_net)
function(kedge_test name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_executable(${name} ${A_SOURCES})
  target_link_libraries(${name} PRIVATE kedge_flags ${A_LINK} PkgConfig::CMOCKA)
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES TIMEOUT 900)
endfunction()

# Sources that several tests share, compiled once: kedge_test_objects(net_help SOURCES net_help.c LINK kedge_net).
# The tests name ${net_help} among their sources.
function(kedge_test_objects name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_library(${name} OBJECT ${A_SOURCES})
  target_link_libraries(${name} PRIVATE kedge_flags ${A_LINK} PkgConfig::CMOCKA)
  set(${name} $<TARGET_OBJECTS:${name}> PARENT_SCOPE)
endfunction()

# Write registered_SUFFIX.c into the current build directory. It defines the NULL-terminated array registered_SUFFIX of
# each feature's table NAME_SUFFIX: kedge_registry(kinds "struct kind_row" proto/resource/kinds.h backup web)
function(kedge_registry suffix type header)
  set(text "#include \"${header}\"\n")
  foreach(name ${ARGN})
    string(APPEND text "extern const ${type} ${name}_${suffix}[];\n")
    string(APPEND rows "${name}_${suffix}, ")
  endforeach()
  file(CONFIGURE OUTPUT registered_${suffix}.c CONTENT "${text}const ${type} *const registered_${suffix}[] = {${rows}0};\n")
endfunction()

# Compile the directory PART of every feature, and its registry, into the library kedge_features_PART. The core library
# CORE refers only to the registry.
function(kedge_feature_part part core suffix type header)
  foreach(name ${KEDGE_FEATURES})
    file(GLOB_RECURSE found CONFIGURE_DEPENDS ${name}/${part}/*.c)
    if(found)
      list(APPEND sources ${found})
      list(APPEND names ${name})
    endif()
  endforeach()
  kedge_registry(${suffix} "${type}" ${header} ${names})
  kedge_library(features_${part} SOURCES ${sources} registered_${suffix}.c LINK ${core})
  target_link_libraries(${core} PUBLIC kedge_features_${part})
  set_target_properties(kedge_features_${part} PROPERTIES LINK_INTERFACE_MULTIPLICITY 4
    KEDGE_REGISTRY "${suffix};${type};${header};${names}")
endfunction()
