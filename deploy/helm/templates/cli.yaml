{{- $cli := .Values.cli }}
{{- if $cli.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-cli
  labels: {{- include "cartwheel.cliLabels" . | nindent 4 }}
spec:
  replicas: 1
  # In a rolling update, the new pod could wait for ever for the claim of the old pod.
  strategy:
    type: Recreate
  selector:
    matchLabels: {{- include "cartwheel.cliLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cartwheel.cliLabels" . | nindent 8 }}
    spec:
      {{- include "cartwheel.pod" . | nindent 6 }}
      {{- with $cli.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # As process 1, `sleep` ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      containers:
        - name: cli
          {{- include "cartwheel.container" . | nindent 10 }}
          command: [sleep, infinity]
          env:
            # The names of the pods also resolve while no node is ready.
            - { name: CARTWHEEL_ENDPOINTS, value: "{{ include "cartwheel.endpoints" . }}" }
            - { name: CARTWHEEL_TLS, value: /etc/cartwheel }
            {{- range $cli.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with $cli.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          resources: {{ toJson $cli.resources }}
          volumeMounts:
            - { name: keys, mountPath: /etc/cartwheel, readOnly: true }
            # The working directory of the image.
            - { name: scratch, mountPath: /var/lib/cartwheel }
            {{- if $cli.claim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
      volumes:
        - name: keys
          secret: { secretName: {{ .Release.Name }}-cli, defaultMode: 288 }
        - name: scratch
          emptyDir: {}
        {{- with $cli.claim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
{{- end }}
