{{/* holdfast.toml. Helm's toToml would not do: it writes the 5 of a values file as 5.0, which the server refuses. */}}
{{- define "holdfast.toml" -}}
{{- $topics := deepCopy (.Values.topics | default list) -}}
{{- range $topics -}}
  {{- range .subscriptions -}}
    {{- /* A filter can contain null, which TOML lacks. */ -}}
    {{- if kindIs "map" .filter }}{{ $_ := set . "filter" (toRawJson .filter) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- $file := merge (dict "queue" (.Values.queues | default list) "topic" $topics) (.Values.config | default dict) -}}
{{- range $name, $section := $file -}}
  {{- if kindIs "map" $section -}}
    {{- printf "[%s]\n%s\n" (include "holdfast.tomlKey" $name) (include "holdfast.tomlLines" $section) -}}
  {{- else -}}
    {{- range $section -}}
      {{- printf "[[%s]]\n%s\n" (include "holdfast.tomlKey" $name) (include "holdfast.tomlLines" .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range (include "holdfast.issuers" . | fromJson).tables -}}
  {{- printf "[[auth.issuers]]\n%s\n" (include "holdfast.tomlLines" .) -}}
{{- end -}}
{{- end -}}

{{- define "holdfast.tomlLines" -}}
{{- range $key, $value := . -}}
  {{- if not (kindIs "invalid" $value) -}}
    {{- printf "%s = %s\n" (include "holdfast.tomlKey" $key) (include "holdfast.tomlValue" $value) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "holdfast.tomlKey" -}}
{{- if regexMatch "^[A-Za-z0-9_-]+$" . }}{{ . }}{{ else }}{{ include "holdfast.tomlValue" . }}{{ end -}}
{{- end -}}

{{- define "holdfast.tomlValue" -}}
{{- $parts := list -}}
{{- if kindIs "map" . -}}
  {{- printf "{ %s }" (include "holdfast.tomlLines" . | trim | replace "\n" ", ") -}}
{{- else if kindIs "slice" . -}}
  {{- range . }}{{ $parts = append $parts (include "holdfast.tomlValue" .) }}{{ end -}}
  {{- printf "[%s]" (join ", " $parts) -}}
{{- else -}}
  {{- /* JSON writes strings, numbers and booleans as TOML does, but leaves DEL unescaped. */ -}}
  {{- toJson . | replace "\x7f" "\\u007f" -}}
{{- end -}}
{{- end -}}
