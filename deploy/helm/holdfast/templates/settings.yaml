{{- include "holdfast.checkConfig" . }}
{{- include "holdfast.checkIssuers" . }}
{{- if not .Values.existingConfigSecret }}
apiVersion: v1
# Not a ConfigMap, because the file can contain access keys.
kind: Secret
metadata:
  name: {{ include "holdfast.name" . }}-settings
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
data:
  holdfast.toml: {{ include "holdfast.toml" . | b64enc | quote }}
{{- end }}
