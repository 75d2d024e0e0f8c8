# SPDX-License-Identifier: MIT
# See docs/operations/kubernetes.md.

image:
  repository: localhost/regfast
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

replicas: 3

# Makes separate nodes a preference instead of a requirement. Set it if the cluster has fewer usable nodes than
# registries, and a pod stays Pending. The failure of one node can then take a majority of the registries.
allowSharedNodes: false

# An existing Secret with the files of DIR/registry from `regfast secure init DIR`.
secureSecret: regfast-secure
# The notes of the release show that command with the names of the Service. The longest ends in this domain.
clusterDomain: cluster.local

# The name of the objects. Default: the name of the release, followed by -regfast unless it contains that word.
fullnameOverride: ""

kubernetes:
  # Without it the registries get no permissions and no token, and have only members that register themselves.
  enabled: true
  # The namespaces whose labelled Services become groups. Each must exist, and gets a Role. Default: that of the release.
  namespaces: []
  # Read all namespaces instead, with a ClusterRole.
  allNamespaces: false

# A closed TCP port, such as 9, at which the registries probe the pods of leased members. The members of a dead node are
# then out in about 5 s. The NetworkPolicies of those pods must admit the registries to this port. 0: off.
hostProbePort: 0

# More options of the registry, such as -log-level=debug.
extraArgs: []

# Worker threads. The registry cannot derive them from a CPU request.
workers: 2

# No CPU limit: the other registries would declare a throttled one failed.
resources:
  requests: {cpu: 250m, memory: 128Mi}
  limits: {memory: 1Gi}

# Your values are merged with these. To remove one, such as the user on OpenShift, set it to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  # Lets the registry read the Secret, which belongs to root.
  fsGroup: 65532
  # For io_uring: {type: Localhost, localhostProfile: regfast.json}
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# The Service for clients.
service:
  type: ClusterIP
  labels: {}
  annotations: {}

serviceAccount:
  annotations: {}

networkPolicy:
  enabled: true
  # Who may connect to the client port, as NetworkPolicy peers. Default: every pod of the cluster.
  clients:
    - namespaceSelector: {}
  # Who may gossip, besides the registries.
  gossipPeers: []

# For the Prometheus Operator.
podMonitor:
  enabled: false
  # An existing Secret with ca.pem, and with prometheus.token, which has the grant monitor.
  secret: regfast-prometheus
  labels: {}

# For every object, including the pods. The chart's own labels cannot be replaced.
# Write their values in quotes, because YAML reads 1.0 as 1, and no as false.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}

# Lists in the form of the pod's spec.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# It replaces the default, which prefers separate nodes.
affinity: {}
# They replace the default, which requires an even spread over nodes, and prefers one over zones.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
