# Scrapes one Kedge cluster. For each further one, copy the job, with its own token and CA.
#   kedge user token prometheus --role viewer --renew >/etc/prometheus/kedge.token
#   scp n1:/var/lib/kedge/pki/ca.crt /etc/prometheus/kedge-ca.crt
# With --renew, the token stays valid while Prometheus uses it.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["localhost:9093"]

scrape_configs:
  - job_name: kedge  # the rules expect a name that starts with "kedge"
    scheme: https
    authorization: {credentials_file: kedge.token}
    tls_config:
      ca_file: kedge-ca.crt
      server_name: kedge.invalid  # selects the cluster's certificate, even if the web UI has another
    static_configs:
      - targets: ["10.0.0.1:7443", "10.0.0.2:7443", "10.0.0.3:7443"]  # every node except a witness
        labels: {cluster: shop-12}  # the site's name in alerts and dashboards; it must be unique
