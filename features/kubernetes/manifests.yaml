# Generated from the Helm chart kedge-kubernetes.
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: kedge-kubernetes, namespace: kube-system}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: kedge
provisioner: csi.kedge.invalid
allowVolumeExpansion: true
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
subjects: [{kind: ServiceAccount, name: kedge-kubernetes, namespace: kube-system}]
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
subjects: [{kind: ServiceAccount, name: kedge-kubernetes, namespace: kube-system}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kedge-node, namespace: kube-system}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      nodeSelector: {"kubernetes.io/arch":"amd64","kubernetes.io/os":"linux"}
      tolerations:
        - operator: Exists
      containers:
      - name: node
        image: "localhost/kedge-kubernetes:0.0.0"
        imagePullPolicy: IfNotPresent
        args: [node, --kubelet-directory, "/var/lib/kubelet", --volume-slots, "16"]
        resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
        # Only a privileged container's mounts can reach the kubelet.
        securityContext: {privileged: true, readOnlyRootFilesystem: true}
        volumeMounts:
        - {name: kubelet, mountPath: "/var/lib/kubelet", mountPropagation: Bidirectional}
        - {name: devices, mountPath: /dev}
      volumes:
      - {name: kubelet, hostPath: {path: "/var/lib/kubelet", type: Directory}}
      - {name: devices, hostPath: {path: /dev, type: Directory}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: kedge-controller, namespace: kube-system}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: controller}
    spec:
      serviceAccountName: kedge-kubernetes
      priorityClassName: system-cluster-critical
      nodeSelector: {"kubernetes.io/arch":"amd64","kubernetes.io/os":"linux"}
      tolerations:
        - effect: NoSchedule
          key: node-role.kubernetes.io/control-plane
          operator: Exists
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 10
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 10
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: controller}
          - weight: 100
            podAffinityTerm:
              topologyKey: kedge.invalid/host
              labelSelector:
                matchLabels: {app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: controller}
      containers:
      - name: controller
        image: "localhost/kedge-kubernetes:0.0.0"
        imagePullPolicy: IfNotPresent
        args: [controller]
        envFrom: [{configMapRef: {name: kedge-settings}}]
        resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
        # It is root only to read the machine's UUID.
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
        volumeMounts: [{name: kedge, mountPath: /etc/kedge-kubernetes, readOnly: true}]
      volumes: [{name: kedge, secret: {secretName: "kedge"}}]
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.kedge.invalid}
spec: {attachRequired: true, fsGroupPolicy: File}
