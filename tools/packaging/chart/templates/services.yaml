# SPDX-License-Identifier: MIT
# For clients. It leads only to registries that are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "regfast.metadata" (list . .Values.service) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "regfast.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 9800}
---
# For joining. It has the address of each pod, in the cluster's primary family.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "regfast.name" . }}-gossip
  namespace: {{ .Release.Namespace | quote }}
  {{- include "regfast.labelsAndAnnotations" (list . dict) | nindent 2 }}
spec:
  clusterIP: None
  # A registry is ready only after it has joined, so the registries must find one another before that.
  publishNotReadyAddresses: true
  selector:
    {{- include "regfast.selector" . | nindent 4 }}
  ports:
    - {name: gossip-tcp, port: 7370}
    - {name: gossip-udp, port: 7370, protocol: UDP}
