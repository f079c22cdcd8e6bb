apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.kedge.invalid}
spec: {attachRequired: true, fsGroupPolicy: File}
{{- if .Values.storageClass.create }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: kedge
  {{- if .Values.storageClass.isDefault }}
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
  {{- end }}
provisioner: csi.kedge.invalid
allowVolumeExpansion: true
{{- with .Values.storageClass.parameters }}
parameters:
  {{- range $name, $value := . }}
  {{ $name }}: {{ quote $value }}
  {{- end }}
{{- end }}
{{- end }}
