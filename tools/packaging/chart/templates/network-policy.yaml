{{- if .Values.networkPolicy.enabled }}
# SPDX-License-Identifier: MIT
# Egress stays open: it goes to DNS, the API server, gossiping members and the targets of health checks.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "regfast.metadata" (list . dict) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "regfast.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The registries are always listed, because an empty list would admit everyone.
    - ports: [{port: 9800}]
      from:
        - podSelector:
            matchLabels:
              {{- include "regfast.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports: [{port: 7370}, {port: 7370, protocol: UDP}]
      from:
        - podSelector:
            matchLabels:
              {{- include "regfast.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.gossipPeers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
