{{/* The `spec` of the servers' pods. */}}
{{- define "holdfast.podSpec" -}}
{{- $name := include "holdfast.name" . }}
{{- $issuerFiles := (include "holdfast.issuers" . | fromJson).sources }}
{{- $scheme := .Values.tlsSecret | empty | ternary "" ", scheme: HTTPS" }}
{{- $shutdown := include "holdfast.shutdown" . | fromJson -}}
# The hook's wait, the server's stop delay, and 30 seconds for requests that were accepted.
terminationGracePeriodSeconds: {{ add $shutdown.waitSeconds $shutdown.delaySeconds 30 }}
# They would set HOLDFAST_PORT, to the address of the Service.
enableServiceLinks: false
automountServiceAccountToken: false
{{- if (.Values.serviceAccountIssuer).enabled }}
serviceAccountName: {{ $name }}
{{- end }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
{{- with get $.Values $field }}
{{- dict $field . | toYaml | nindent 0 }}
{{- end }}
{{- end }}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
affinity:
  {{- with .Values.nodeAffinity }}
  nodeAffinity:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  podAntiAffinity:
    {{- if eq .Values.podAntiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- include "holdfast.selector" . | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "holdfast.selector" . | nindent 14 }}
    {{- end }}
containers:
  - name: holdfast
    image: {{ include "holdfast.image" . | quote }}
    {{- with .Values.image.pullPolicy }}
    imagePullPolicy: {{ . }}
    {{- end }}
    args: ["serve", {{ if .Values.dev }}"--dev", {{ end }}"--config", "/etc/holdfast/holdfast.toml", "--data-dir", "/var/lib/holdfast"]
    env:
      {{- include "holdfast.variables" . | nindent 6 }}
    ports:
      - { name: sqs, containerPort: 4100 }
      - { name: control, containerPort: 4101 }
      - { name: cluster, containerPort: 7901 }
    {{- with .Values.resources }}
    resources:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    # Alive also while there is no leader, and while it drains.
    livenessProbe:
      httpGet: { path: /health, port: control{{ $scheme }} }
      periodSeconds: 10
      # A flood of connections can cost the probe a repeated handshake. That is no reason for a restart.
      timeoutSeconds: 8
      failureThreshold: 6
    readinessProbe:
      # The port that clients use: strangers who flood the control port do not take the node away from them.
      httpGet: { path: /ready, port: sqs{{ $scheme }} }
      periodSeconds: 2
      timeoutSeconds: 3
      failureThreshold: 2
    {{- if not (or .Values.dev .Values.redis.url) }}
    {{- $url := .Values.tlsSecret | empty | ternary "http://127.0.0.1:4101" "https://localhost:4101" }}
    lifecycle:
      preStop:
        exec:
          # The pod stops in any case, so the drain is forced. If the hook fails, the server still hands over at SIGTERM.
          command: ["holdfast", "cluster", "drain", {{ quote $url }}{{ with int $shutdown.waitSeconds }}, "--wait", "{{ . }}s"{{ end }}, "--force"]
    {{- end }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: ["ALL"] }
    volumeMounts:
      - { name: data, mountPath: /var/lib/holdfast }
      - { name: config, mountPath: /etc/holdfast, readOnly: true }
      {{- if .Values.tlsSecret }}
      - { name: tls, mountPath: /etc/holdfast-tls, readOnly: true }
      {{- end }}
      {{- if .Values.redis.caSecret }}
      - { name: redis-ca, mountPath: /etc/holdfast-redis, readOnly: true }
      {{- end }}
      {{- if $issuerFiles }}
      - { name: issuers, mountPath: /etc/holdfast-issuers, readOnly: true }
      {{- end }}
volumes:
  - name: config
    # Readable for the server's group, which is that of the volumes.
    secret: { secretName: {{ .Values.existingConfigSecret | default (print $name "-settings") | quote }}, defaultMode: 0440 }
  {{- with .Values.tlsSecret }}
  - name: tls
    secret: { secretName: {{ quote . }}, defaultMode: 0440 }
  {{- end }}
  {{- with .Values.redis.caSecret }}
  - name: redis-ca
    secret: { secretName: {{ quote . }}, defaultMode: 0440, items: [{ key: ca.crt, path: ca.crt }] }
  {{- end }}
  {{- with $issuerFiles }}
  - name: issuers
    projected:
      defaultMode: 0440
      sources:
        {{- toYaml . | nindent 8 }}
  {{- end }}
  {{- if or .Values.dev .Values.redis.url }}
  - name: data
    emptyDir: {}
  {{- end }}
{{- end -}}

{{/* JSON with the `delaySeconds` and `waitSeconds` that apply. After `--reuse-values` from an older chart, `shutdown` is absent. */}}
{{- define "holdfast.shutdown" -}}
{{- $given := .Values.shutdown | default dict -}}
{{- $delay := .Values.dev | ternary 0 (dig "delaySeconds" 5 $given) -}}
{{- $wait := or .Values.dev .Values.redis.url | empty | ternary (dig "waitSeconds" 60 $given) 0 -}}
{{- dict "delaySeconds" $delay "waitSeconds" $wait | toJson -}}
{{- end -}}
