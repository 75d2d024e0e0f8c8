# SPDX-License-Identifier: MIT
# Runs a server behind regfast-proxy, so that a rollout keeps its state. See docs/operations/kubernetes.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rooms
spec:
  replicas: 3
  minReadySeconds: 15 # A pod that crashes soon after its start stops the rollout.
  strategy:
    # An old pod stops only when a new one has its keys, so a member always remains to take the state.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: rooms}
  template:
    metadata:
      labels: {app: rooms}
    spec:
      # A stop takes the time of its transfers, plus at most five times -handover-timeout (50 s), -grace (5 s) and the
      # server's time to exit. After this period Kubernetes kills the pod, and the state that has not moved is lost.
      terminationGracePeriodSeconds: 90
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints: # Prefer separate nodes, so that a dead node takes less state with it.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: rooms}
          matchLabelKeys: [pod-template-hash]
      containers:
        # The sidecar is the image's entry point. It starts the server, and stops it only after the handover.
        - name: rooms
          image: ROOMS_IMAGE
          args:
            - sidecar
            - -registries=regfast.default:9800
            - -group=rooms
            - -key=segment=1
            - -mode=carry
            - -id=$(POD_NAME)
            - -addr=$(POD_IP):8201 # With IPv6, write [$(POD_IP)]:8201.
            - -status-addr=:9090
            - -secret-file=/etc/regfast/handover-secret
            - -port=8101
            - -check=http:///health
            - --
            - /server
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: REGFAST_CA, value: /etc/regfast/ca.pem}
            - {name: REGFAST_TOKEN_FILE, value: /etc/regfast/rooms.token}
          resources:
            requests: {cpu: 100m} # Without a request, a busy node can stall the pod until its lease expires.
          readinessProbe:
            httpGet: {path: /readyz, port: 9090}
            periodSeconds: 2
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: credentials, mountPath: /etc/regfast, readOnly: true}
      volumes:
        - name: credentials
          secret: {secretName: rooms, defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rooms
spec:
  maxUnavailable: 1 # Keep at least two replicas, or an eviction stops the last member.
  selector:
    matchLabels: {app: rooms}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rooms-router
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: rooms-router}
  template:
    metadata:
      labels: {app: rooms-router}
    spec:
      terminationGracePeriodSeconds: 35 # This must exceed the sum of -drain and -grace.
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints: # Prefer separate nodes, so that a router survives a dead node.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: rooms-router}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: router
          image: PROXY_IMAGE
          args:
            - router
            - -registries=regfast.default:9800
            - -group=rooms
            - -key=segment=1
            - -listen=:8080
            - -status-addr=:9090
            - -drain=10s # Connections arrive until every node has removed the pod from the Service.
            - -grace=20s # A request may be waiting for a key that moves.
          env:
            - {name: REGFAST_CA, value: /etc/regfast/ca.pem}
            - {name: REGFAST_TOKEN_FILE, value: /etc/regfast/rooms-router.token}
          resources:
            requests: {cpu: 100m}
          readinessProbe:
            httpGet: {path: /readyz, port: 9090}
            periodSeconds: 2
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: credentials, mountPath: /etc/regfast, readOnly: true}
      volumes:
        - name: credentials
          secret: {secretName: rooms-router, defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rooms-router
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: rooms-router}
---
apiVersion: v1
kind: Service
metadata:
  name: rooms # It has no label regfast/group, because the sidecars register themselves.
spec:
  selector: {app: rooms-router}
  ports:
    - {port: 80, targetPort: 8080}
