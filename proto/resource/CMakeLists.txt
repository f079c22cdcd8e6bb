file(GLOB kinds CONFIGURE_DEPENDS kinds/*.c)
kedge_library(resource SOURCES ${kinds} kinds.c registry.c shape.c shape_flat.c vm_check.c write_only.c
  diff.c firewall.c inline_text.c kind.c label.c level.c mistake.c network.c note.c placement.c qos.c scalar.c size.c ssh_key.c summary.c container.c container_runtime.c variables.c vm.c volume.c write.c LINK kedge_proto)
kedge_library(resource_files SOURCES cloud_init.c document.c explain.c yaml.c LINK kedge_resource PkgConfig::YAML)
