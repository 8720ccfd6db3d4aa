{{- /* A TOML value. Only its scalars are written as in JSON. */}}
{{- define "cartwheel.toml" }}
  {{- $items := list }}
  {{- if kindIs "map" . }}
    {{- range $key, $value := . }}
      {{- $items = append $items (printf "%s = %s" (toJson $key) (include "cartwheel.toml" $value)) }}
    {{- end }}
    {{- printf "{%s}" (join ", " $items) }}
  {{- else if kindIs "slice" . }}
    {{- range . }}
      {{- $items = append $items (include "cartwheel.toml" .) }}
    {{- end }}
    {{- printf "[%s]" (join ", " $items) }}
  {{- else }}
    {{- toJson . }}
  {{- end }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "cartwheel.labels" . | nindent 4 }}
data:
  {{- range .Values.nodes }}
  {{- $host := include "cartwheel.host" (list $.Release .id) }}
  node-{{ .id }}.toml: |
    node.id = {{ .id }}
    node.client = "{{ $host }}:7400"
    node.bridge = "{{ $host }}:7401"
    {{- if gt (len $.Values.nodes) 1 }}
    node.seed = "{{ include "cartwheel.endpoints" $ }}"
    {{- end }}
    node.zone = {{ .zone | default "" | quote }}
    node.data_dir = "/var/lib/cartwheel/node-{{ .id }}"
    {{- /* On [::] a node accepts IPv4 too, and only IPv4 if the kernel has no IPv6. */}}
    listen.client = "[::]:7400"
    listen.bridge = "[::]:7401"
    listen.http = "[::]:7402"
    {{- if $.Values.redis.enabled }}
    listen.redis = "[::]:7403"
    {{- end }}
    {{- if $.Values.dynamodb.enabled }}
    listen.dynamodb = "[::]:7404"
    {{- end }}
    {{- if $.Values.storage.encrypted }}
    storage.encrypted_volume = true
    {{- end }}
    tls.ca = "ca.crt"
    tls.certificate = "node.crt"
    tls.key = "node.key"
    cluster.id = {{ required "cluster.id is empty: copy it from node-1/cartwheel.toml" $.Values.cluster.id | quote }}
    cluster.secret_file = "cluster.secret"
    {{- /* Release 1.0 refuses the setting. */}}
    {{- if gt (int $.Values.cluster.foundingVersion) 1 }}
    cluster.founding_version = {{ $.Values.cluster.foundingVersion }}
    {{- end }}
    cluster.members = [
      {{- range $.Values.cluster.founders }}
      {{- $founder := include "cartwheel.host" (list $.Release .) }}
      { id = {{ . }}, client = "{{ $founder }}:7400", bridge = "{{ $founder }}:7401" },
      {{- end }}
    ]
    {{- range $section, $settings := $.Values.settings }}
    {{- range $key, $value := $settings }}
    {{ $section }}.{{ $key }} = {{ include "cartwheel.toml" $value }}
    {{- end }}
    {{- end }}
  {{- end }}
