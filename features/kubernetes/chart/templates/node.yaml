{{- if not .Values.debianPackage }}
{{- $kubelet := quote .Values.node.kubeletDirectory }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kedge-node, namespace: {{ .Release.Namespace }}}
spec:
  selector:
    matchLabels: {{ include "kedge.labels" "node" }}
  template:
    metadata:
      labels: {{ include "kedge.labels" "node" }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      {{- include "kedge.placement" (list .Values.node .Values.image) | nindent 6 }}
      containers:
      - name: node
        {{- include "kedge.image" . | nindent 8 }}
        args: [node, --kubelet-directory, {{ $kubelet }}, --volume-slots, {{ quote .Values.node.volumeSlots }}]
        resources: {{ toJson .Values.node.resources }}
        # Only a privileged container's mounts can reach the kubelet.
        securityContext: {privileged: true, readOnlyRootFilesystem: true}
        volumeMounts:
        - {name: kubelet, mountPath: {{ $kubelet }}, mountPropagation: Bidirectional}
        - {name: devices, mountPath: /dev}
      volumes:
      - {name: kubelet, hostPath: {path: {{ $kubelet }}, type: Directory}}
      - {name: devices, hostPath: {path: /dev, type: Directory}}
{{- end }}
