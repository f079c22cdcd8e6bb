# Save as .gitlab-ci.yml. The runner needs the package kedge-client and a route to the cluster.
# KEDGE_CONTEXT is a protected variable of the type File.
default:
  tags: [kedge]
validate:
  script:
    - kedge validate -f site
diff:
  needs: [validate]
  rules:
    - if: $CI_COMMIT_REF_PROTECTED == "true"
  script:
    - chmod 600 "$KEDGE_CONTEXT"
    - kedge diff -f site || [ $? -eq 2 ]
