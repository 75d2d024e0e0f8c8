{{- if .Values.podMonitor.enabled }}
# SPDX-License-Identifier: MIT
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "regfast.metadata" (list . .Values.podMonitor) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "regfast.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: clients
      honorLabels: true
      scheme: https
      tlsConfig:
        serverName: registry-group.regfast
        ca:
          secret: {name: {{ .Values.podMonitor.secret | quote }}, key: ca.pem}
      authorization:
        credentials: {name: {{ .Values.podMonitor.secret | quote }}, key: prometheus.token}
      # The alert rules expect one job for each cluster, whose name starts with "regfast".
      relabelings:
        - {action: replace, targetLabel: job, replacement: regfast/{{ .Release.Namespace }}/{{ .Release.Name }}}
{{- end }}
