{{- if (.Values.serviceAccountIssuer).enabled }}
apiVersion: v1
# It needs no role: Kubernetes lets every service account read the keys that tokens are signed with.
kind: ServiceAccount
metadata:
  name: {{ include "holdfast.name" . }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
