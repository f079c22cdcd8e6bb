# Mails the alerts of rules.yml, separately for each site. Adapt the server and the addresses.
global:
  smtp_smarthost: mail.example.com:587
  smtp_from: alertmanager@example.com

route:
  receiver: ops
  group_by: [cluster, alertname]  # so that a dead site does not wait for the group_interval of its other alerts
  group_wait: 10s
  group_interval: 1m

receivers:
  - name: ops
    email_configs:
      - to: ops@example.com
        send_resolved: true
        headers:
          Subject: >-
            {{ .Status }}: {{ with .CommonAnnotations.summary }}{{ . }}{{ else }}{{ .GroupLabels.cluster }}:
            {{ len (or .Alerts.Firing .Alerts) }} of {{ len .Alerts }} alerts{{ end }}
        html: ""
        text: |
          {{ range .Alerts.Firing }}{{ .Labels.severity }}: {{ .Annotations.summary }}
            {{ .Annotations.description }}
          {{ end }}{{ range .Alerts.Resolved }}resolved: {{ .Annotations.summary }}
          {{ end }}
