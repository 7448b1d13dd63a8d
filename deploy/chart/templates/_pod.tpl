{{- define "remit.labels" -}}
app.kubernetes.io/name: remit
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* What the setup container and the server have in common. */}}
{{- define "remit.container" -}}
image: {{ required "Set image to the image that you built from deploy/Dockerfile." .Values.image | quote }}
env:
  - {name: REMIT_HOME, value: /var/lib/remit/home}
  - {name: HOME, value: /var/lib/remit}
  {{- if (.Values.metrics).enabled }}
  - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  - {name: REMIT_METRICS_ADDRESS, value: "$(POD_IP):{{ .Values.metrics.port }}"}
  {{- end }}
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.extraEnvFrom }}
envFrom: {{ toJson . }}
{{- end }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: /var/lib/remit}
  - {name: tmp, mountPath: /tmp}
  - {name: kubeconfig, mountPath: /etc/remit/cluster, readOnly: true}
  {{- if .Values.slackSecret }}
  - {name: slack, mountPath: /etc/remit/slack, readOnly: true}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
