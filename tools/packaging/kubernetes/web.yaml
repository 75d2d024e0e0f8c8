# SPDX-License-Identifier: MIT
# An example: each pod of your service is a member of the group web.
# The entry point of its image is `regfast run`: see docs/install.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: web}
  template:
    metadata:
      labels: {app.kubernetes.io/name: web}
    spec:
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          image: localhost/web
          imagePullPolicy: IfNotPresent
          args:
            - -group=web
            # Keys follow the id. Use a StatefulSet if a new pod must get the keys of the pod that it replaces.
            - -id=$(POD_NAME)
            - -addr=$(POD_IP):8081
            - -registries=regfast-gossip:7370
            - --
            - /service
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: REGFAST_ENCRYPT
              valueFrom: {secretKeyRef: {name: regfast-gossip, key: key}}
          readinessProbe:
            tcpSocket: {port: 8081}
            periodSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
