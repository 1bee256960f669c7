{{/* The `env` of the server's container. A variable in `extraEnv` replaces the chart's variable of the same name. */}}
{{- define "holdfast.variables" -}}
{{- if .Values.extraEnv -}}
  {{- $extra := dict -}}
  {{- range .Values.extraEnv }}{{ $_ := set $extra .name . }}{{ end -}}

  {{- /* A variable can refer only to earlier ones. The chart's refer to these two, and the user's may refer to any. */ -}}
  {{- $early := list "POD_NAME" "NODE_IP" -}}
  {{- $variables := list -}}
  {{- range include "holdfast.ownVariables" . | fromYamlArray -}}
    {{- if or (has .name $early) (not (hasKey $extra .name)) -}}
      {{- $variables = append $variables (get $extra .name | default .) -}}
    {{- end -}}
  {{- end -}}
  {{- range .Values.extraEnv -}}
    {{- if not (has .name $early) }}{{ $variables = append $variables . }}{{ end -}}
  {{- end -}}
  {{- toYaml $variables -}}
{{- else -}}
  {{- include "holdfast.ownVariables" . -}}
{{- end -}}
{{- end -}}

{{- define "holdfast.ownVariables" -}}
{{- $name := include "holdfast.name" . }}
{{- $secret := include "holdfast.secretName" . | quote -}}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: NODE_IP
  valueFrom: { fieldRef: { fieldPath: status.hostIP } }
# Keeps probes out of floods. With some network plugins they come from the node's bridge instead: list that address then.
# Add other networks here, after commas: this replaces the list in the configuration file.
- { name: HOLDFAST_PRIORITY_NETWORKS, value: {{ prepend (.Values.priorityNetworks | default list) "$(NODE_IP)" | join "," | quote }} }
# Both IPv4 and IPv6.
- { name: HOLDFAST_BIND, value: "::" }
{{- if .Values.dev }}
- { name: HOLDFAST_OPEN, value: "true" }
{{- else }}
# Services and load balancers send new connections to a pod for some seconds after its deletion.
- { name: HOLDFAST_STOP_DELAY, value: "{{ (include "holdfast.shutdown" . | fromJson).delaySeconds | int }}s" }
- { name: HOLDFAST_CLUSTER_LISTEN, value: "[::]:7901" }
{{- if .Values.redis.url }}
- { name: HOLDFAST_REDIS_URL, value: {{ quote .Values.redis.url }} }
{{- with .Values.redis.passwordSecret }}
- name: HOLDFAST_REDIS_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ quote . }}, key: redis-password } }
{{- end }}
{{- if .Values.redis.caSecret }}
- { name: HOLDFAST_REDIS_TLS_CA, value: /etc/holdfast-redis/ca.crt }
{{- end }}
{{- else }}
- { name: HOLDFAST_CLUSTER_ADVERTISE, value: "$(POD_NAME).{{ $name }}-nodes:7901" }
- name: HOLDFAST_CLUSTER_SEEDS
  value: {{ include "holdfast.seeds" . | quote }}
{{- end }}
- name: HOLDFAST_CLUSTER_SECRET
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: cluster-secret } }
- name: HOLDFAST_CLUSTER_SECRET_PREVIOUS
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: cluster-secret-previous, optional: true } }
- name: HOLDFAST_ADMIN_TOKEN
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: admin-token } }
- name: HOLDFAST_ADMIN_TOKEN_PREVIOUS
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: admin-token-previous, optional: true } }
- name: HOLDFAST_SEAL_KEY
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: seal-key } }
- name: HOLDFAST_SEAL_KEY_PREVIOUS
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: seal-key-previous, optional: true } }
{{- /* With a monitor, a missing token stops the rollout at its first pod. Otherwise the alerts would end unnoticed. */}}
- name: HOLDFAST_VIEWER_TOKEN
  valueFrom: { secretKeyRef: { name: {{ include "holdfast.viewerSecretName" . | quote }}, key: viewer-token{{ if not .Values.serviceMonitor.enabled }}, optional: true{{ end }} } }
{{- end }}
{{- if .Values.tlsSecret }}
- { name: HOLDFAST_TLS_CERT, value: /etc/holdfast-tls/tls.crt }
- { name: HOLDFAST_TLS_KEY, value: /etc/holdfast-tls/tls.key }
{{- end }}
{{- end -}}
