{{- include "holdfast.checkNodes" . }}
{{- $name := include "holdfast.name" . }}
{{- $secret := include "holdfast.secretName" . | quote }}
{{- $issuerFiles := (include "holdfast.issuers" . | fromJson).sources }}
{{- $scheme := .Values.tlsSecret | empty | ternary "" ", scheme: HTTPS" -}}
apiVersion: apps/v1
kind: {{ include "holdfast.kind" . }}
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
spec:
  {{- if .Values.redis.url }}
  replicas: {{ include "holdfast.nodes" . }}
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
        {{- include "holdfast.labelsWith" (list . .Values.podLabels) | nindent 8 }}
      {{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
      {{- if not .Values.existingConfigSecret }}
      {{- /* The server reads its settings at startup, so new ones must restart the pods. */}}
      {{- $_ := set $annotations "checksum/settings" (include "holdfast.toml" . | sha256sum) }}
      {{- end }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # A leader hands over and polls end in a moment; the rest is for requests that were accepted.
      terminationGracePeriodSeconds: 30
      # They would set HOLDFAST_PORT, to the address of the Service.
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- if (.Values.serviceAccountIssuer).enabled }}
      serviceAccountName: {{ $name }}
      {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "holdfast.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "holdfast.selector" . | nindent 20 }}
          {{- end }}
      containers:
        - name: holdfast
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args: ["serve", {{ if .Values.dev }}"--dev", {{ end }}"--config", "/etc/holdfast/holdfast.toml", "--data-dir", "/var/lib/holdfast"]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NODE_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            # Keeps probes out of floods. With some network plugins they come from the node's bridge instead: list that address then.
            # Add other networks here, after commas: this replaces the list in the configuration file.
            - { name: HOLDFAST_PRIORITY_NETWORKS, value: {{ prepend (.Values.priorityNetworks | default list) "$(NODE_IP)" | join "," | quote }} }
            - { name: HOLDFAST_BIND, value: "0.0.0.0" }
            {{- if .Values.dev }}
            - { name: HOLDFAST_OPEN, value: "true" }
            {{- else }}
            - { name: HOLDFAST_CLUSTER_LISTEN, value: "0.0.0.0:7901" }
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
            {{- end }}
            {{- if .Values.tlsSecret }}
            - { name: HOLDFAST_TLS_CERT, value: /etc/holdfast-tls/tls.crt }
            - { name: HOLDFAST_TLS_KEY, value: /etc/holdfast-tls/tls.key }
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: sqs, containerPort: 4100 }
            - { name: control, containerPort: 4101 }
            - { name: cluster, containerPort: 7901 }
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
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
          {{- /* A certificate need not be valid for 127.0.0.1. A leader or an owner also hands over on SIGTERM. */}}
          {{- if not (or .Values.dev .Values.tlsSecret .Values.redis.url) }}
          lifecycle:
            preStop:
              exec:
                command: ["holdfast", "cluster", "drain", "http://127.0.0.1:4101"]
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
              {{- toYaml . | nindent 14 }}
        {{- end }}
  {{- if or .Values.dev .Values.redis.url }}
        - name: data
          emptyDir: {}
  {{- else }}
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
