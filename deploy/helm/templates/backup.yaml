{{- define "cartwheel.backupContainer" -}}
{{ include "cartwheel.container" . }}
env:
  - { name: CARTWHEEL_ENDPOINTS, value: "{{ include "cartwheel.endpoints" . }}" }
  - { name: CARTWHEEL_TLS, value: /etc/cartwheel }
  - { name: CARTWHEEL_BACKUP_KEY_FILE, value: /etc/cartwheel/backup.key }
  {{- range .Values.backup.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.backup.envSecret }}
envFrom:
  - secretRef: { name: {{ quote . }} }
{{- end }}
resources: {{ toJson .Values.backup.resources }}
volumeMounts:
  - { name: keys, mountPath: /etc/cartwheel, readOnly: true }
  {{- if .Values.backup.claim }}
  - { name: backups, mountPath: /backups }
  {{- end }}
{{- end }}

{{- define "cartwheel.backupPod" -}}
{{ include "cartwheel.pod" . }}
{{- with .Values.backup.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
volumes:
  - name: keys
    secret: { secretName: {{ .Release.Name }}-backup, defaultMode: 288 }
  {{- with .Values.backup.claim }}
  - name: backups
    persistentVolumeClaim: { claimName: {{ quote . }} }
  {{- end }}
{{- end }}

{{- $backup := .Values.backup }}
{{- if $backup.enabled }}
{{- if not (hasPrefix (ternary "s3://" "/backups/" (empty $backup.claim)) $backup.target) }}
{{- fail (printf "backup.target is %q: name s3://BUCKET/PREFIX, or /backups/NAME with backup.claim" $backup.target) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels: {{- include "cartwheel.backupLabels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Under Forbid, a stuck backup would block all later backups.
      activeDeadlineSeconds: {{ int64 $backup.activeDeadlineSeconds }}
      template:
        metadata:
          labels: {{- include "cartwheel.backupLabels" . | nindent 12 }}
        spec:
          # A failed prune is repeated alone, so retries add no backups that would displace older ones.
          restartPolicy: OnFailure
          initContainers:
            - name: create
              args: [backup, create, {{ quote $backup.target }}]
              {{- include "cartwheel.backupContainer" . | nindent 14 }}
          containers:
            - name: prune
              args: [backup, prune, {{ quote $backup.target }}, --keep, {{ quote $backup.keep }}, --keep-for, {{ default "6d" $backup.keepFor | quote }}]
              {{- include "cartwheel.backupContainer" . | nindent 14 }}
          {{- include "cartwheel.backupPod" . | nindent 10 }}
{{- if $backup.follow.enabled }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-backup-follow
  labels: {{- include "cartwheel.backupLabels" . | nindent 4 }}
spec:
  replicas: 1
  # A second follower would store all changes again.
  strategy:
    type: Recreate
  selector:
    matchLabels: {{- include "cartwheel.followLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cartwheel.followLabels" . | nindent 8 }}
    spec:
      # As process 1, the command ignores SIGTERM. It may be killed at any moment.
      terminationGracePeriodSeconds: 1
      containers:
        - name: follow
          args: [backup, follow, {{ quote $backup.target }}, --interval, {{ quote $backup.follow.interval }}]
          {{- include "cartwheel.backupContainer" . | nindent 10 }}
      {{- include "cartwheel.backupPod" . | nindent 6 }}
{{- end }}
{{- else if $backup.follow.enabled }}
{{- fail "backup.follow.enabled needs backup.enabled, whose job prunes the target" }}
{{- end }}
