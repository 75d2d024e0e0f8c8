# SPDX-License-Identifier: MIT
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "regfast.metadata" (list . .Values.serviceAccount) | nindent 2 }}
automountServiceAccountToken: false
{{- if .Values.kubernetes.enabled }}
{{- $all := .Values.kubernetes.allNamespaces }}
{{- if and $all .Values.kubernetes.namespaces }}
{{- fail "kubernetes.namespaces and kubernetes.allNamespaces exclude each other: set only one" }}
{{- end }}
{{- $kind := ternary "ClusterRole" "Role" $all }}
{{- /* Releases in different namespaces may have the same name. */}}
{{- $name := printf "%s.%s" (include "regfast.name" .) .Release.Namespace }}
{{- range $namespace := include "regfast.namespaces" . | splitList "," }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}
  {{- if not $all }}
  namespace: {{ $namespace | quote }}
  {{- end }}
  {{- include "regfast.labelsAndAnnotations" (list $ dict) | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [services], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- if not $all }}
  namespace: {{ $namespace | quote }}
  {{- end }}
  {{- include "regfast.labelsAndAnnotations" (list $ dict) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "regfast.name" $ }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- end }}
