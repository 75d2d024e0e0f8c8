# SPDX-License-Identifier: MIT
# Three registries. They need the secret regfast-gossip: see docs/operations/kubernetes.md.

# Clients connect to regfast:9800. This name leads only to registries that are ready.
apiVersion: v1
kind: Service
metadata:
  name: regfast
spec:
  selector: {app.kubernetes.io/name: regfast}
  ports:
    - {name: clients, port: 9800}
---
# Registries and members join at regfast-gossip. This name has the address of each pod.
apiVersion: v1
kind: Service
metadata:
  name: regfast-gossip
spec:
  clusterIP: None
  # A registry is ready only after it has joined, so the registries must find one another before that.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: regfast}
  ports:
    - {name: gossip-tcp, port: 7370}
    - {name: gossip-udp, port: 7370, protocol: UDP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: regfast
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: regfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: regfast
spec:
  replicas: 3
  serviceName: regfast-gossip
  # The first pod needs a second one to become ready.
  podManagementPolicy: Parallel
  # In an update, clients get time to connect again before the next registry stops.
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: regfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: regfast}
    spec:
      automountServiceAccountToken: false
      # The service regfast would add variables that look like options: REGFAST_PORT and others.
      enableServiceLinks: false
      # On SIGTERM a registry reports "not ready", leaves the cluster, and only then stops answering.
      terminationGracePeriodSeconds: 35
      securityContext:
        runAsNonRoot: true
        # For io_uring: {type: Localhost, localhostProfile: regfast.json}
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: regfast}
      containers:
        - name: registry
          image: localhost/regfast
          imagePullPolicy: IfNotPresent
          args:
            - -id=$(POD_NAME)
            - -registries=regfast-0.regfast-gossip,regfast-1.regfast-gossip,regfast-2.regfast-gossip
            - -advertise=$(POD_IP):9800
            - -bind-advertise=$(POD_IP):7370
            - -workers=2
            - -buffers-mib=128
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: REGFAST_ENCRYPT
              valueFrom: {secretKeyRef: {name: regfast-gossip, key: key}}
          ports:
            - {name: clients, containerPort: 9800}
            - {name: gossip-tcp, containerPort: 7370}
            - {name: gossip-udp, containerPort: 7370, protocol: UDP}
          readinessProbe:
            httpGet: {path: /readyz, port: clients}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: clients}
            timeoutSeconds: 5
          lifecycle:
            # The service stops sending new clients here meanwhile.
            preStop: {sleep: {seconds: 3}}
          # No CPU limit: the other members would declare a throttled registry failed.
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/regfast}
      volumes:
        # A new pod learns all members from the other registries.
        - {name: data, emptyDir: {}}
