# The MQTT broker Mosquitto; see docs/guides/services.md. Requires the backup target nas and the secret mqtt-password.
kind: vm
name: mqtt
memory: 256MiB
container:
  image: docker://docker.io/library/eclipse-mosquitto:2.0
  user: mosquitto
  secrets: [mqtt-password]
  mounts: ["data:/mosquitto"]  # covers both volumes of the image, data and log
  workdir: /dev/shm  # the generated files stay in memory
  entrypoint: /bin/sh
  command:
  - -ec
  - >-
    password=$(cat /run/secrets/mqtt-password);
    umask 077;
    mosquitto_passwd -c -b passwords mqtt "${password:?the secret mqtt-password is empty}";
    printf '%s\n' "$@" >mosquitto.conf;
    exec mosquitto -c mosquitto.conf
  - mqtt
  # The lines of mosquitto.conf:
  - listener 1883
  - allow_anonymous false
  - password_file /dev/shm/passwords
  - persistence true
  - persistence_location /mosquitto/data/
  - autosave_interval 10
disks: [{name: data, size: 1GiB}]
networks: [lan]
firewall:  # narrow this to your clients and the nodes, which run the health check
- {from: 10.0.0.0/8, ports: [1883]}
- {from: 172.16.0.0/12, ports: [1883]}
- {from: 192.168.0.0/16, ports: [1883]}
ha:
  check: {type: tcp, port: 1883}
---
kind: backup-policy
name: mqtt
target: nas
vms: [mqtt]
interval: 1h
keep: {hourly: 24, daily: 14}
drill: {interval: 7d, console: listen socket on port 1883}
