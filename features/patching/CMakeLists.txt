# kedged sends guest.sh to the guests, so the script is compiled in.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS guest.sh)
file(READ guest.sh script HEX)
string(REGEX REPLACE "(..)" "0x\\1," script ${script})
file(CONFIGURE OUTPUT script.c CONTENT "extern const char patch_script[];\nconst char patch_script[] = {${script}0};\n")
kedge_library(patching SOURCES ${CMAKE_CURRENT_BINARY_DIR}/script.c LINK kedge_base)
target_link_libraries(kedge_features_api PUBLIC kedge_patching)
