{{/*
The number of nodes that are installed: "dev", "redis", or 0 if there are none or Helm has no connection.
It counts seeds, because `kubectl scale` changes the replicas but not the cluster. After `helm uninstall` it counts volumes.
*/}}
{{- define "holdfast.installedNodes" -}}
{{- $name := include "holdfast.name" . -}}
{{- $count := 0 -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  {{- $count = "dev" -}}
  {{- range .spec.template.spec.containers -}}
    {{- range .env -}}
      {{- if eq .name "HOLDFAST_CLUSTER_SEEDS" }}{{ $count = len (splitList "," (.value | default "")) }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- $count = dig "metadata" "annotations" "holdfast/nodes" $count . -}}
{{- else -}}
  {{- if lookup "apps/v1" "Deployment" $.Release.Namespace $name -}}
    {{- $count = "redis" -}}
  {{- else if not (or $.Values.dev $.Values.redis.url) -}}
    {{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items -}}
      {{- if and (regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name) (not .metadata.deletionTimestamp) -}}
        {{- $count = add1 $count -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $count -}}
{{- end -}}

{{/* Not empty if Helm is connected to a cluster: only then does it get a list, even one without items. */}}
{{- define "holdfast.isConnected" -}}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}true{{ end -}}
{{- end -}}

{{- define "holdfast.checkNodes" -}}
{{- $installed := include "holdfast.installedNodes" . -}}
{{- if eq $installed "0" -}}
{{- else if ne (eq $installed "redis") (not (empty .Values.redis.url)) -}}
  {{- fail "an upgrade cannot set or clear `redis.url`: the data would stay behind. Install another release, and restore a backup into it." -}}
{{- else if .Values.redis.url -}}
{{- else if ne (eq $installed "dev") (eq .Values.dev true) -}}
  {{- fail "an upgrade cannot change `dev`: a development server and a cluster do not share their data. Install another release." -}}
{{- else if and (not .Values.dev) (not (has (int $installed) (list (int .Values.nodes) (int .Values.resizeFrom)))) -}}
  {{- fail (printf (print
    "the cluster has %[1]s nodes, but `nodes` is %[2]d. Starting or stopping pods does not change which nodes vote. "
    "To keep the cluster as it is, set nodes=%[1]s. "
    "To grow it, set resizeFrom=%[1]s, and then run `holdfast cluster add` for each new node. "
    "To shrink it, first run `holdfast cluster remove` for each of the last nodes, and then set resizeFrom=%[1]s. "
    "To start empty, install another release. See docs/operations/kubernetes.md."
  ) $installed (int .Values.nodes)) -}}
{{- end -}}
{{- end -}}

{{/* Refuses settings that would have no effect, or that the Services and probes would not follow. */}}
{{- define "holdfast.checkConfig" -}}
{{- if and .Values.existingConfigSecret (or .Values.config .Values.queues .Values.topics) -}}
  {{- fail "`existingConfigSecret` replaces `config`, `queues` and `topics`: put those into its holdfast.toml" -}}
{{- end -}}
{{- if and .Values.dev .Values.redis.url -}}
  {{- fail "`dev` runs one server without Redis: set only one of `dev` and `redis.url`" -}}
{{- end -}}
{{- if and (not .Values.redis.url) (or .Values.redis.passwordSecret .Values.redis.caSecret) -}}
  {{- fail "`redis.passwordSecret` and `redis.caSecret` need `redis.url`" -}}
{{- end -}}
{{- if regexMatch "://[^/@]*:[^@]*@" .Values.redis.url -}}
  {{- fail "whoever can read the pods could read a password in `redis.url`: use `redis.passwordSecret`" -}}
{{- end -}}
{{- range .Values.extraEnv -}}
  {{- if and $.Values.serviceMonitor.enabled (eq .name "HOLDFAST_VIEWER_TOKEN") -}}
    {{- fail "the monitor would not know a HOLDFAST_VIEWER_TOKEN in `extraEnv`: use the key viewer-token of the Secret, see `existingSecret`" -}}
  {{- end -}}
{{- end -}}
{{- $fixed := "the chart sets it" -}}
{{- $secret := "it comes from the Secret, see `existingSecret`" -}}
{{- $reasons := dict
  "server.bind" "use HOLDFAST_BIND in `extraEnv`" "server.stop_delay" "use `shutdown.delaySeconds`"
  "server.port" $fixed "server.control_port" $fixed "store.data_dir" $fixed
  "cluster.listen" $fixed "cluster.advertise" $fixed "cluster.seeds" $fixed
  "cluster.secret" $secret "admin.token" $secret "admin.viewer_token" $secret "auth.seal_key" $secret
  "server.priority_networks" "use `priorityNetworks`"
  "server.tls_cert" "use `tlsSecret`" "server.tls_key" "use `tlsSecret`"
  "server.tls_client_ca" "the probes of Kubernetes have no client certificate"
  "redis.url" "use `redis.url`, outside `config`"
  "auth.issuers" "use `issuers`"
-}}
{{- range $section, $options := .Values.config -}}
  {{- if has $section (list "queue" "topic") -}}
    {{- fail (printf "config.%[1]s cannot be set: use `%[1]ss`" $section) -}}
  {{- else if kindIs "map" $options -}}
    {{- range $option, $_ := $options -}}
      {{- with get $reasons (print $section "." $option) -}}
        {{- fail (printf "config.%s.%s cannot be set: %s" $section $option .) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
