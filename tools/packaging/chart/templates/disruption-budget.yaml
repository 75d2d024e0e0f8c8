# SPDX-License-Identifier: MIT
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "regfast.metadata" (list . dict) | nindent 2 }}
spec:
  maxUnavailable: 1
  # Otherwise registries that are all unready block the draining of their nodes.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "regfast.selector" . | nindent 6 }}
