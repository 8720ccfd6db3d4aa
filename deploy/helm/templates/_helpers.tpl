{{/* The labels of the nodes. The other pods have other names, so that no Service or budget counts them. */}}
{{- define "cartwheel.labels" -}}
app.kubernetes.io/name: cartwheel
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "cartwheel.backupLabels" -}}
app.kubernetes.io/name: cartwheel-backup
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The NetworkPolicy admits the follower as a backup, but its Deployment must not select the pods of the CronJob. */}}
{{- define "cartwheel.followLabels" -}}
{{ include "cartwheel.backupLabels" . }}
app.kubernetes.io/component: follow
{{- end }}

{{- define "cartwheel.cliLabels" -}}
app.kubernetes.io/name: cartwheel-cli
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The host name of a node, from a list of the release and the node's id. */}}
{{- define "cartwheel.host" -}}
{{- $release := first . -}}
{{ $release.Name }}-{{ last . }}-0.{{ $release.Name }}.{{ $release.Namespace }}.svc
{{- end }}

{{- define "cartwheel.endpoints" -}}
{{- range $index, $node := .Values.nodes -}}
{{ if $index }},{{ end }}{{ include "cartwheel.host" (list $.Release $node.id) }}:7400
{{- end }}
{{- end }}

{{- define "cartwheel.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7400
  runAsGroup: 7400
  fsGroup: 7400
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- end }}

{{- define "cartwheel.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}
