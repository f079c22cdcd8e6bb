kedge_library(azure SOURCES arm/expression.c arm/functions_azure.c arm/functions_lambda.c
  arm/functions_scope.c arm/functions_text.c arm/functions_value.c arm/span.c arm/syntax.c
  arm/template.c arm/value.c balancers.c convert.c firewall.c items.c machines.c networks.c security.c sizes.c yaml.c
  LINK kedge_resource PkgConfig::JSON)
target_link_libraries(kedge_features_cli PUBLIC kedge_azure)
