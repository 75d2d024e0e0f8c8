{{/* SPDX-License-Identifier: MIT */}}

{{/* A StatefulSet's name must leave room for a hash in a label of 63 characters. */}}
{{- define "regfast.name" -}}
{{- ternary .Release.Name (printf "%s-regfast" .Release.Name) (contains "regfast" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "regfast.selector" -}}
app.kubernetes.io/name: regfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "regfast.labels" -}}
{{ include "regfast.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "regfast.metadata" -}}
name: {{ include "regfast.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "regfast.labels" . | nindent 2 }}
{{- end }}

{{- define "regfast.namespaces" -}}
{{- .Values.kubernetes.namespaces | default (list .Release.Namespace) | join "," -}}
{{- end }}

{{/* Each pod by its name, because the registry counts the cluster size from this list. */}}
{{- define "regfast.registries" -}}
{{- $name := include "regfast.name" . -}}
{{- range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}-gossip{{ end -}}
{{- end }}
