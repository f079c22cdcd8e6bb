# PostgreSQL; see docs/guides/services.md. Requires the backup target nas and the secret postgresql-password.
kind: vm
name: postgresql
memory: 1GiB
container:
  image: docker://docker.io/library/postgres:17-trixie
  user: postgres
  secrets: [postgresql-password]
  mounts: ["data:/var/lib/postgresql/data"]
  workdir: /var/lib/postgresql/data
  # The image's own entry point neither repeats an interrupted initialization nor applies a changed password.
  entrypoint: /bin/sh
  command:
  - -ec
  - for step; do eval "$step"; done
  - postgresql
  # Add server settings here, such as -c shared_buffers=256MB. They override ALTER SYSTEM.
  - set -- -D cluster -c 'listen_addresses=*' -c unix_socket_directories=
  - >-
    password=$(cat /run/secrets/postgresql-password);
    : "${password:?the secret postgresql-password is empty}"
  # The directory gets its name only when it is complete.
  - >-
    if [ ! -e cluster ]; then
    rm -rf cluster.new;
    initdb --auth=reject --locale=C.UTF-8 --data-checksums --no-instructions cluster.new;
    echo 'host all all all scram-sha-256' >cluster.new/pg_hba.conf;
    sync; mv cluster.new cluster; sync;
    fi
  # The VM has just booted, so a lock file is stale.
  - rm -f cluster/postmaster.pid
  # Recover from a crash, and set the password. Every byte is escaped, and the statement is not logged.
  - >-
    escaped=$(printf %s "$password" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g');
    printf "ALTER ROLE postgres PASSWORD E'%s'\n" "$escaped" |
    postgres --single "$@" -c exit_on_error=on -c synchronous_commit=local -c default_transaction_read_only=off
    -c log_statement=none -c log_min_duration_statement=-1 -c log_min_error_statement=panic template1 >/dev/null
  - exec postgres "$@"
disks: [{name: data, size: 10GiB}]
networks: [lan]
firewall:  # narrow this to your clients and the nodes, which run the health check
- {from: 10.0.0.0/8, ports: [5432]}
- {from: 172.16.0.0/12, ports: [5432]}
- {from: 192.168.0.0/16, ports: [5432]}
ha:
  check: {type: tcp, port: 5432, start-period: 1h}  # the port is closed during crash recovery
---
kind: backup-policy
name: postgresql
target: nas
vms: [postgresql]
interval: 1h
keep: {hourly: 24, daily: 14, monthly: 6}
drill: {interval: 7d, console: ready to accept connections}
