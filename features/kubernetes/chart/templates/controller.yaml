{{- if not .Values.debianPackage }}
{{- with .Values.settings }}
apiVersion: v1
kind: ConfigMap
metadata: {name: kedge-settings, namespace: {{ $.Release.Namespace }}}
data:
  {{- range $name, $value := . }}
  {{ $name }}: {{ quote $value }}
  {{- end }}
---
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: kedge-controller, namespace: {{ .Release.Namespace }}}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {{ include "kedge.labels" "controller" }}
  template:
    metadata:
      labels: {{ include "kedge.labels" "controller" }}
      {{- with .Values.settings }}
      annotations: {kedge.invalid/settings: {{ toJson . | sha256sum | quote }}}
      {{- end }}
    spec:
      serviceAccountName: kedge-kubernetes
      priorityClassName: system-cluster-critical
      {{- include "kedge.placement" (list .Values.controller .Values.image) | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          {{- range list "kubernetes.io/hostname" "kedge.invalid/host" }}
          - weight: 100
            podAffinityTerm:
              topologyKey: {{ . }}
              labelSelector:
                matchLabels: {{ include "kedge.labels" "controller" }}
          {{- end }}
      containers:
      - name: controller
        {{- include "kedge.image" . | nindent 8 }}
        args: [controller]
        envFrom: [{configMapRef: {name: kedge-settings}}]
        resources: {{ toJson .Values.controller.resources }}
        # It is root only to read the machine's UUID.
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
        volumeMounts: [{name: kedge, mountPath: /etc/kedge-kubernetes, readOnly: true}]
      volumes: [{name: kedge, secret: {secretName: {{ quote .Values.secret }}}}]
{{- end }}
