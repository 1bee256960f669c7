{{- $name := include "holdfast.name" . }}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labelsWith" (list . .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
  endpoints:
    # Only the headless Service has this port. It also lists nodes that are not ready.
    - port: control
      interval: {{ .Values.serviceMonitor.interval | quote }}
      {{- if not .Values.dev }}
      authorization:
        credentials: { name: {{ include "holdfast.viewerSecretName" . | quote }}, key: viewer-token }
      {{- end }}
      {{- if .Values.tlsSecret }}
      scheme: https
      tlsConfig:
        {{- required "with `tlsSecret`, set `serviceMonitor.tlsConfig`: Prometheus must verify the certificate" (.Values.serviceMonitor.tlsConfig | default nil) | toYaml | nindent 8 }}
      {{- end }}
      relabelings:
        # The alerts and the dashboard expect one job for each cluster, with a name that begins with "holdfast".
        - { action: replace, targetLabel: job, replacement: "holdfast/{{ .Release.Namespace }}/{{ $name }}" }
        # A pod keeps its name across restarts, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if .Values.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labelsWith" (list . .Values.alerts.labels) | nindent 4 }}
spec:
  groups:
    {{- $groups := (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
    {{- required "files/alerts.yaml has no rules: it must be a link to deploy/prometheus/alerts.yaml" $groups | toYaml | nindent 4 }}
{{- end }}
