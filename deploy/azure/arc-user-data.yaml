#cloud-config
# Enrols a Linux guest in Azure Arc at its first boot. Replace the values in capitals. See docs/guides/azure.md.
packages: [curl]
write_files:
  - path: /etc/arc-enrol.json
    permissions: "0600"
    content: |
      {
        "tenant-id": "TENANT-ID",
        "subscription-id": "SUBSCRIPTION-ID",
        "resource-group": "RESOURCE-GROUP",
        "location": "REGION",
        "service-principal-id": "CLIENT-ID",
        "service-principal-secret": "CLIENT-SECRET"
      }
  - path: /usr/local/sbin/arc-enrol
    permissions: "0700"
    content: |
      #!/bin/sh
      set -eu
      if [ ! -e /etc/arc-enrol.json ]; then
        echo "arc-enrol: this guest is already enrolled"
        exit 0
      fi
      if command -v azcmagent >/dev/null; then
        # A clone has the original's identity. Without the option, this would delete the original in Azure.
        azcmagent disconnect --force-local-only || true
      else
        curl --fail --silent --show-error --location --retry 10 --output /run/arc-install.sh \
          https://gbl.his.arc.azure.com/azcmagent-linux
        bash /run/arc-install.sh
      fi
      azcmagent connect --config /etc/arc-enrol.json
      rm /etc/arc-enrol.json
runcmd:
  - [/usr/local/sbin/arc-enrol]
