# Prometheus; see docs/guides/services.md. Requires the backup target nas and the secret prometheus-login.
kind: secret
name: prometheus-config
description: prometheus.yml
value: |
  global: {scrape_interval: 15s}
  scrape_configs:
  - job_name: site
    static_configs:
    - targets: []  # such as "192.168.1.50:9100"
---
kind: vm
name: prometheus
memory: 1GiB
container:
  image: docker://docker.io/prom/prometheus:v3.5.5
  user: nobody
  secrets: [prometheus-config, prometheus-login]
  mounts: ["data:/prometheus"]
  entrypoint: /bin/sh
  command:
  - -ec
  - >-
    login=$(grep -Exm 1 '[A-Za-z0-9@._-]+:[$]2[aby][$][A-Za-z0-9$./]{56}' /run/secrets/prometheus-login || true);
    : "${login:?the secret prometheus-login must be the output of htpasswd -nB USER}";
    printf 'basic_auth_users: {"%s": "%s"}\n' "${login%:*}" "${login#*:}" >/dev/shm/web.yml;
    exec prometheus --web.config.file=/dev/shm/web.yml "$@"
  - prometheus
  - --config.file=/run/secrets/prometheus-config
  - --storage.tsdb.path=/prometheus
  - --storage.tsdb.retention.time=90d
  - --storage.tsdb.retention.size=7GB  # compaction needs the rest of the disk
  - --web.enable-remote-write-receiver
disks: [{name: data, size: 10GiB}]
networks: [lan]
firewall:  # narrow this to your clients and the nodes, which run the health check
- {from: 10.0.0.0/8, ports: [9090]}
- {from: 172.16.0.0/12, ports: [9090]}
- {from: 192.168.0.0/16, ports: [9090]}
ha:
  check: {type: tcp, port: 9090}  # /-/healthy requires the login too
---
kind: backup-policy
name: prometheus
target: nas
vms: [prometheus]
interval: 1d
keep: {daily: 7}
drill: {interval: 7d, console: ready to receive web requests}
