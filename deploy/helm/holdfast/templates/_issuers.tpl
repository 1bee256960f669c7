{{/* JSON with the `tables` of [[auth.issuers]], and the `sources` of the projected volume that has their files. */}}
{{- define "holdfast.issuers" -}}
{{- $folder := "/etc/holdfast-issuers/" -}}
{{- $tables := list -}}
{{- $sources := list -}}
{{- if (.Values.serviceAccountIssuer).enabled -}}
  {{- $files := dict "ca_file" (print $folder "ca.crt") "bearer_file" (print $folder "token") -}}
  {{- $tables = append $tables (merge $files (pick .Values.serviceAccountIssuer "name" "url" "audience")) -}}
  {{- $authority := dict "name" "kube-root-ca.crt" "items" (list (dict "key" "ca.crt" "path" "ca.crt")) -}}
  {{- $sources = list (dict "serviceAccountToken" (dict "path" "token")) (dict "configMap" $authority) -}}
{{- end -}}
{{- $secrets := list
  (dict "value" "existingSecret" "key" "client-secret" "field" "client_secret" "prefix" "file:")
  (dict "value" "caSecret" "key" "ca.crt" "field" "ca_file" "prefix" "")
  (dict "value" "jwksSecret" "key" "jwks.json" "field" "jwks_file" "prefix" "")
-}}
{{- range $number, $issuer := .Values.issuers -}}
  {{- $table := omit $issuer "existingSecret" "caSecret" "jwksSecret" -}}
  {{- range $secret := $secrets -}}
    {{- with get $issuer $secret.value -}}
      {{- $path := printf "%d-%s" $number $secret.key -}}
      {{- $_ := set $table $secret.field (print $secret.prefix $folder $path) -}}
      {{- $sources = append $sources (dict "secret" (dict "name" . "items" (list (dict "key" $secret.key "path" $path)))) -}}
    {{- end -}}
  {{- end -}}
  {{- $tables = append $tables $table -}}
{{- end -}}
{{- dict "tables" $tables "sources" $sources | toJson -}}
{{- end -}}

{{/* Refuses issuers that would have no effect, or with which the server would not start. */}}
{{- define "holdfast.checkIssuers" -}}
{{- $names := list -}}
{{- range (include "holdfast.issuers" . | fromJson).tables -}}
  {{- if $.Values.existingConfigSecret -}}
    {{- fail "`existingConfigSecret` replaces `issuers` and `serviceAccountIssuer`: put [[auth.issuers]] into its holdfast.toml" -}}
  {{- else if has .name $names -}}
    {{- fail (printf "two issuers have the name %s" .name) -}}
  {{- else if not (or .audience .client_id) -}}
    {{- fail (printf "the issuer %s needs `audience` for workloads, or `client_id` for signing in" .name) -}}
  {{- else if and .client_id (not .redirect_url) -}}
    {{- fail (printf "the issuer %s needs `redirect_url`, because it has `client_id`" .name) -}}
  {{- else if and (not .client_id) (or .redirect_url .scope .client_secret) -}}
    {{- fail (printf "the issuer %s needs `client_id`, because it has `redirect_url`, `scope` or `existingSecret`" .name) -}}
  {{- end -}}
  {{- $names = append $names .name -}}
{{- end -}}
{{- end -}}
