# SPDX-License-Identifier: MIT
# Runs the worker so that a rollout keeps its state, and a bad one stops. See docs/guides/state.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: workers
spec:
  replicas: 3
  minReadySeconds: 15 # a pod that crashes soon after its start stops the rollout too
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0} # an old pod stops only when a new one has its keys
  selector:
    matchLabels: {app: workers}
  template:
    metadata:
      labels: {app: workers}
    spec:
      terminationGracePeriodSeconds: 90 # a stop can take 45 s besides its transfers; raise it for many keys
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints: # prefer separate nodes, so that a dead node takes less state with it
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: workers}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: worker
          image: WORKER_IMAGE
          args: ["$(POD_NAME)", "[$(POD_IP)]:8080", "regfast.default:9800"]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: HANDOVER_SECRET, valueFrom: {secretKeyRef: {name: workers, key: handover-secret}}}
            - {name: REGFAST_CA, value: /etc/regfast/ca.pem}
            - {name: REGFAST_TOKEN_FILE, value: /etc/regfast/token}
          resources:
            requests: {cpu: 100m} # without a request, a busy node can stall the pod until its lease expires
          readinessProbe:
            httpGet: {path: /ready, port: 8080}
            periodSeconds: 2
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: credentials, mountPath: /etc/regfast, readOnly: true}
      volumes:
        - name: credentials
          secret: {secretName: workers, defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: workers
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: workers}
---
apiVersion: v1
kind: Service
metadata:
  name: workers # without the label regfast/group, because the pods register themselves
spec:
  selector: {app: workers}
  ports:
    - {port: 80, targetPort: 8080}
