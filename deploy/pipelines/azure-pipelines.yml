# Add as a build validation policy. The agent needs the package kedge-client and a route to the cluster.
# ci.kedge is a secure file; require an approval for it.
trigger: none
pool: kedge
steps:
  - script: kedge validate -f site
  - task: DownloadSecureFile@1
    name: context
    inputs:
      secureFile: ci.kedge
  - script: |
      chmod 600 "$KEDGE_CONTEXT"
      kedge diff -f site || [ $? -eq 2 ]
    env:
      KEDGE_CONTEXT: $(context.secureFilePath)
