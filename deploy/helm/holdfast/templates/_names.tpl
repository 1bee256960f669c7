{{/* The name of the objects. Kubernetes adds 11 characters to a StatefulSet's name, in a label of at most 63. */}}
{{- define "holdfast.name" -}}
{{- $name := contains "holdfast" .Release.Name | ternary .Release.Name (print .Release.Name "-holdfast") -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "holdfast.secretName" -}}
{{- .Values.existingSecret | default (include "holdfast.name" .) -}}
{{- end -}}

{{/* The Secret with the key viewer-token. The monitor needs a token, so it gets a Secret of its own if the user's has none. */}}
{{- define "holdfast.viewerSecretName" -}}
{{- $name := include "holdfast.secretName" . -}}
{{- if and .Values.existingSecret .Values.serviceMonitor.enabled (include "holdfast.isConnected" .) -}}
  {{- if not (dig "data" "viewer-token" "" (lookup "v1" "Secret" .Release.Namespace $name)) -}}
    {{- $name = print (include "holdfast.name" .) "-viewer-token" -}}
  {{- end -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "holdfast.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end -}}

{{- define "holdfast.nodes" -}}
{{- if .Values.redis.url }}{{ int .Values.redis.instances }}{{ else }}{{ .Values.dev | ternary 1 (int .Values.nodes) }}{{ end -}}
{{- end -}}

{{/*
The `replicas` of the Deployment; empty if they are left to others. While Helm still manages the field, the installed number is
repeated, because Kubernetes would reset a field that its only manager drops to 1.
*/}}
{{- define "holdfast.instances" -}}
{{- if .Values.redis.instances -}}
  {{- int .Values.redis.instances -}}
{{- else -}}
  {{- $installed := lookup "apps/v1" "Deployment" .Release.Namespace (include "holdfast.name" .) -}}
  {{- $replicas := "" -}}
  {{- range dig "metadata" "managedFields" list $installed -}}
    {{- if and (hasPrefix "helm" .manager) (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") -}}
      {{- $replicas = $installed.spec.replicas -}}
    {{- end -}}
  {{- end -}}
  {{- $replicas -}}
{{- end -}}
{{- end -}}

{{/* Instances over Redis need neither stable names nor volumes. */}}
{{- define "holdfast.kind" -}}
{{- .Values.redis.url | empty | ternary "StatefulSet" "Deployment" -}}
{{- end -}}

{{/* Kubernetes does not let a StatefulSet's selector change, so this must stay as it is. */}}
{{- define "holdfast.selector" -}}
app: {{ include "holdfast.name" . | quote }}
{{- end -}}

{{- define "holdfast.labels" -}}
{{ include "holdfast.selector" . }}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The standard labels and a user's. Takes a list of the root context and the user's labels. */}}
{{- define "holdfast.labelsWith" -}}
{{- merge (include "holdfast.labels" (first .) | fromYaml) (last . | default dict) | toYaml -}}
{{- end -}}

{{- define "holdfast.seeds" -}}
{{- $name := include "holdfast.name" . -}}
{{- range $number := until (int .Values.nodes) -}}
{{- if $number }},{{ end }}{{ $name }}-{{ $number }}.{{ $name }}-nodes:7901
{{- end -}}
{{- end -}}
