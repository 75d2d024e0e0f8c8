{{/* SPDX-License-Identifier: MIT */}}

{{/* A StatefulSet's name must leave room for a hash in a label of 63 characters. */}}
{{- define "regfast.name" -}}
{{- $name := ternary .Release.Name (printf "%s-regfast" .Release.Name) (contains "regfast" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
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

{{/* Takes a list: the root context, and a dictionary with the object's own labels and annotations. */}}
{{- define "regfast.labelsAndAnnotations" -}}
{{- $root := first . -}}
{{- $own := last . -}}
labels:
  {{- range $name, $value := mergeOverwrite dict ($root.Values.commonLabels | default dict) ($own.labels | default dict) (include "regfast.labels" $root | fromYaml) }}
  {{ include "regfast.pair" (list "label" $name $value) }}
  {{- end }}
{{- with mergeOverwrite dict ($root.Values.commonAnnotations | default dict) ($own.annotations | default dict) }}
annotations:
  {{- range $name, $value := . }}
  {{ include "regfast.pair" (list "annotation" $name $value) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes a list of "label" or "annotation", a name and a value. Helm reads a file's numbers as floating-point
numbers, and so would turn 1.10 into 1.1, and 1000000 into 1e+06. */}}
{{- define "regfast.pair" -}}
{{- $name := index . 1 -}}
{{- $value := last . -}}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) (and (kindIs "float64" $value) (not (regexMatch "^-?[0-9]+$" (toString $value)))) -}}
{{- fail (printf "the %s %s is not a string, and Helm has read it as %v; write its value in quotes" (first .) $name $value) -}}
{{- end -}}
{{ quote $name }}: {{ quote $value }}
{{- end }}

{{/* Takes the same list as regfast.labelsAndAnnotations. */}}
{{- define "regfast.metadata" -}}
name: {{ include "regfast.name" (first .) }}
namespace: {{ (first .).Release.Namespace | quote }}
{{ include "regfast.labelsAndAnnotations" . }}
{{- end }}

{{/* The names by which clients reach the Service. */}}
{{- define "regfast.hosts" -}}
{{- $name := include "regfast.name" . -}}
{{- $full := printf "%s.%s" $name .Release.Namespace -}}
{{ $name }},{{ $full }},{{ $full }}.svc,{{ $full }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "regfast.namespaces" -}}
{{- .Values.kubernetes.namespaces | default (list .Release.Namespace) | join "," -}}
{{- end }}

{{/*
Each pod by its name, because the registry counts the cluster size from this list. A single pod finds its bare name in
its hosts file, while a DNS cache may hide the longer one. Without any seed, pods from kubectl scale would be separate clusters.
*/}}
{{- define "regfast.registries" -}}
{{- $name := include "regfast.name" . -}}
{{- if eq (int .Values.replicas) 1 }}{{ $name }}-0{{ else -}}
{{- range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}-gossip{{ end -}}
{{- end -}}
{{- end }}
