kedge_library(gitops_rules SOURCES rules.c LINK kedge_resource)
kedge_library(gitops_files SOURCES bundle.c working_copy.c LINK kedge_gitops_rules kedge_resource_files)
kedge_library(gitops SOURCES call.c protocol.c status.c LINK kedge_gitops_rules kedge_host)
kedge_program(kedge-git SOURCES git.c git_tree.c main.c protocol.c LINK kedge_gitops_files)
kedge_install_beside(kedge-git)
add_dependencies(kedge_gitops kedge-git)

target_link_libraries(kedge_features_api PUBLIC kedge_gitops)
target_link_libraries(kedge_features_cli PUBLIC kedge_gitops_files)
