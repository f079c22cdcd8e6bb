# SPDX-License-Identifier: Apache-2.0
# What strangers send, by libFuzzer: built by the preset fuzz, run by tests/run.sh --fuzz.
function(kedge_fuzz name)
  cmake_parse_arguments(A "" "" "SOURCES;LINK" ${ARGN})
  add_executable(fuzz_${name} fuzz_${name}.c fuzz.c ${A_SOURCES})
  target_link_libraries(fuzz_${name} PRIVATE kedge_flags ${A_LINK})
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
endfunction()

kedge_fuzz(control LINK kedge_base) # has a mistake, which must be found
kedge_fuzz(firmware LINK kedge_firmware_parts kedge_image)
kedge_fuzz(health LINK kedge_health)
kedge_fuzz(hello LINK kedge_net)
kedge_fuzz(history LINK kedge_metrics_history)
kedge_fuzz(message LINK kedge_proto)
kedge_fuzz(nbd SOURCES ${CMAKE_SOURCE_DIR}/tests/unit/test_volume_nbd_help.c LINK kedge_volume_nbd PkgConfig::CMOCKA)
kedge_fuzz(replica LINK kedge_volume)
kedge_fuzz(repository LINK kedge_repository_format)
kedge_fuzz(ssh_key LINK kedge_resource)
kedge_fuzz(ui_request SOURCES ${CMAKE_SOURCE_DIR}/cli/ui_request.c LINK kedge_base)
kedge_fuzz(web LINK kedge_web)
kedge_fuzz(wire LINK kedge_volume_engine)
kedge_fuzz(witness SOURCES ${CMAKE_SOURCE_DIR}/tests/unit/encrypted_help.c LINK kedge_consensus)
kedge_fuzz(yaml LINK kedge_resource_files)
