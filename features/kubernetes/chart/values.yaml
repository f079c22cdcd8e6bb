# The controller's settings, which docs/reference/kubernetes-driver.md lists. If this is empty, create the ConfigMap
# kedge-settings yourself.
settings: {}
#  KEDGE_ENDPOINTS: https://192.168.1.11:7443,https://192.168.1.12:7443
#  KEDGE_PROJECT: k8s
#  KEDGE_WORKERS: vm-set=k8s-worker

# The name of an existing Secret with the keys kedge-token and kedge-ca.crt.
secret: kedge

image:
  # The name in the release's archive. Import that on every Node, or copy it to your registry and name it here.
  repository: localhost/kedge-kubernetes
  tag: ""  # the chart's version
  pullPolicy: IfNotPresent
  pullSecrets: []

controller:
  replicas: 2
  nodeSelector: {}
  tolerations:
  - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
  - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
  resources: {requests: {cpu: 10m, memory: 32Mi}}

node:
  kubeletDirectory: /var/lib/kubelet
  volumeSlots: 16  # the volume-slots of the workers' VMs
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  resources: {requests: {cpu: 10m, memory: 32Mi}}

storageClass:
  create: true
  isDefault: false
  parameters: {}

# Only what the Debian package needs: no pods, and a token for the controller's unit.
debianPackage: false
