# SPDX-License-Identifier: MIT
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "regfast.metadata" (list . dict) | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "regfast.name" . }}-gossip
  # The first pod needs a second one to become ready.
  podManagementPolicy: Parallel
  # In an update, clients get time to connect again before the next registry stops. With the policy above, Kubernetes 1.33
  # ignores this pause, and 1.34 honors it.
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "regfast.selector" . | nindent 6 }}
  template:
    metadata:
      {{- $pod := dict "labels" .Values.podLabels "annotations" .Values.podAnnotations }}
      {{- include "regfast.labelsAndAnnotations" (list . $pod) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "regfast.name" . }}
      automountServiceAccountToken: {{ .Values.kubernetes.enabled }}
      # A Service named regfast would add variables that look like options: REGFAST_PORT and others.
      enableServiceLinks: false
      # On SIGTERM a registry reports "not ready", leaves the cluster, and only then stops answering.
      terminationGracePeriodSeconds: 35
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- else }}
      topologySpreadConstraints:
        {{- if not .Values.allowSharedNodes }}
        # A drained node still counts, so its registry waits for it. Kubernetes would never separate two on one node again.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          # Otherwise only existing nodes count, and one of two could get a majority.
          minDomains: {{ min .Values.replicas 3 }}
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              {{- include "regfast.selector" . | nindent 14 }}
        {{- end }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "regfast.selector" . | nindent 14 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- else }}
      # The preference for separate nodes is an affinity, because the scheduler ignores all soft constraints if nodes have no zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "regfast.selector" . | nindent 20 }}
      {{- end }}
      containers:
        - name: registry
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - -id=$(POD_NAME)
            - -registries={{ include "regfast.registries" . }}
            - -advertise=[$(POD_IP)]:9800
            - -bind-advertise=[$(POD_IP)]:7370
            - -secure-dir=/run/secrets/regfast
            - -workers={{ .Values.workers }}
            {{- with .Values.hostProbePort }}
            - -host-probe-port={{ . }}
            {{- end }}
            {{- if .Values.kubernetes.enabled }}
            - -kubernetes=in-cluster
            {{- if not .Values.kubernetes.allNamespaces }}
            - -kubernetes-namespaces={{ include "regfast.namespaces" . }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- if not (toJson .Values.extraEnv | contains "\"REGFAST_MAX_BUFFER_MEMORY\"") }}
            # A variable, so that extraArgs can override it.
            - {name: REGFAST_MAX_BUFFER_MEMORY, value: "128MiB"}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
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
            # The Service stops sending new clients here meanwhile.
            preStop: {sleep: {seconds: 3}}
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/regfast}
            - {name: secure, mountPath: /run/secrets/regfast, readOnly: true}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        # It outlasts a restart of the container. A new pod learns all members from the API server and its peers.
        - {name: data, emptyDir: {}}
        - name: secure
          secret: {secretName: {{ .Values.secureSecret | quote }}, defaultMode: 288} # 0440
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
