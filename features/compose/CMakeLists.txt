kedge_library(compose SOURCES convert.c files.c model.c mounts.c passwords.c placeholders.c ports.c program.c value.c
  groups.c include.c inventory.c life.c networks.c shared_vm.c system.c volumes.c variables.c yaml.c LINK kedge_azure kedge_resource_files PkgConfig::JSON PkgConfig::YAML)
target_link_libraries(kedge_features_cli PUBLIC kedge_compose)
