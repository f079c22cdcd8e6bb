apiVersion: v1
kind: ServiceAccount
metadata: {name: kedge-kubernetes, namespace: {{ .Release.Namespace }}}
{{- if .Values.debianPackage }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: kedge-kubernetes
  namespace: {{ .Release.Namespace }}
  annotations: {kubernetes.io/service-account.name: kedge-kubernetes}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: kedge-kubernetes}
rules:
- {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
- {apiGroups: [""], resources: [events, pods/eviction], verbs: [create]}
- {apiGroups: [""], resources: [nodes], verbs: [list, watch, patch, delete]}
- {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch, patch]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [services], verbs: [list, watch]}
- {apiGroups: [""], resources: [nodes/status, persistentvolumeclaims/status, services/status], verbs: [patch]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list]}
- {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [list, watch, patch]}
- {apiGroups: [storage.k8s.io], resources: [volumeattachments/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: kedge-kubernetes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kedge-kubernetes}
subjects: [{kind: ServiceAccount, name: kedge-kubernetes, namespace: {{ .Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: kedge-kubernetes, namespace: kube-system}
rules:
- {apiGroups: [""], resources: [configmaps], resourceNames: [kedge], verbs: [get]}
- {apiGroups: [""], resources: [configmaps], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [kedge], verbs: [get, patch]}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: kedge-kubernetes, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: kedge-kubernetes}
subjects: [{kind: ServiceAccount, name: kedge-kubernetes, namespace: {{ .Release.Namespace }}}]
