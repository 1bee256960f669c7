{{- if not (or .Values.dev .Values.existingSecret) }}
{{- $name := include "holdfast.name" . }}
{{- if include "holdfast.isConnected" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if and (not $data) (eq (include "holdfast.installedNodes" .) "redis") }}
{{- fail (printf (print
  "instances are installed, but the Secret %s is missing, and a new seal key could not read the messages and access keys in Redis. "
  "Restore the Secret, or name yours in `existingSecret`."
) $name) }}
{{- else if and (not $data) (not (has (include "holdfast.installedNodes" .) (list "0" "dev"))) }}
{{- fail (printf (print
  "the nodes have data, but the Secret %[1]s is missing, and a new seal key could not read their messages and access keys. "
  "Restore the Secret, or name yours in `existingSecret`. To start empty, install another release."
) $name) }}
{{- end }}
{{- range list "admin-token" "cluster-secret" "seal-key" "viewer-token" }}
{{- if not (hasKey $data .) }}{{ $_ := set $data . (randAlphaNum 64 | b64enc) }}{{ end }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
  annotations:
    # The data outlive the release, and need this seal key.
    helm.sh/resource-policy: keep
data:
  {{- toYaml $data | nindent 2 }}
{{- else }}
# The Secret {{ $name }} is not rendered: without a connection to the cluster, every rendering would replace the seal key.
# Create it once, with the keys cluster-secret, admin-token, seal-key and viewer-token. The pods wait for it.
{{- end }}
{{- end }}
{{- $viewer := include "holdfast.viewerSecretName" . }}
{{- if and (not .Values.dev) (ne $viewer (include "holdfast.secretName" .)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $viewer }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
data:
  viewer-token: {{ dig "data" "viewer-token" (randAlphaNum 64 | b64enc) (lookup "v1" "Secret" .Release.Namespace $viewer) | quote }}
{{- end }}
