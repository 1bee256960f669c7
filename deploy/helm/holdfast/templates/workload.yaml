{{- include "holdfast.checkNodes" . }}
{{- $name := include "holdfast.name" . }}
{{- $hasNodes := not (or .Values.dev .Values.redis.url) }}
{{- $labels := include "holdfast.labelsWith" (list . .Values.podLabels) }}
{{- $spec := include "holdfast.podSpec" . }}
{{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
{{- if not .Values.existingConfigSecret }}
  {{- /* The server reads its settings at startup, so new ones must restart the pods. */}}
  {{- $_ := set $annotations "checksum/settings" (include "holdfast.toml" . | sha256sum) }}
{{- end }}
{{- if $hasNodes }}
  {{- /* The checksum shows the next upgrade which pods it would replace. */}}
  {{- $checksum := list $labels $annotations (fromYaml $spec) | toJson | sha256sum }}
  {{- $_ := set $annotations "checksum/pod" $checksum }}
  {{- include "holdfast.checkRollout" (list . $checksum) }}
{{- end -}}
apiVersion: apps/v1
kind: {{ include "holdfast.kind" . }}
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
  {{- range .Values.extraEnv }}
  {{- if and $hasNodes (eq .name "HOLDFAST_CLUSTER_SEEDS") }}
  annotations:
    # The next upgrade cannot count the nodes by seeds that the chart did not write.
    holdfast/nodes: {{ include "holdfast.nodes" $ | quote }}
  {{- end }}
  {{- end }}
spec:
  {{- if .Values.redis.url }}
  {{- with include "holdfast.instances" . }}
  replicas: {{ . }}
  {{- end }}
  strategy:
    {{- if eq .Values.podAntiAffinity "required" }}
    # An extra pod might find no machine of its own.
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
    {{- else }}
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  {{- else }}
  serviceName: {{ $name }}-nodes
  replicas: {{ include "holdfast.nodes" . }}
  # One after the other would never begin: each is ready only when all have formed the cluster.
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $labels | nindent 8 }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- $spec | nindent 6 }}
  {{- if $hasNodes }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size | quote }} }
  {{- end }}
