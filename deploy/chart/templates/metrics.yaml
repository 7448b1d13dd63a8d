{{- /* `helm upgrade --reuse-values` from an earlier release has no `metrics` at all. */}}
{{- if (.Values.metrics).enabled }}
{{- if not .Values.metrics.port }}
{{- fail "Set metrics.port, such as --set metrics.port=9464." }}
{{- end }}
{{- if eq (int .Values.metrics.port) (int .Values.listen.port) }}
{{- fail "Give metrics.port another port than listen.port, which the Ingress leads to." }}
{{- end }}
{{- if .Values.metrics.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.metrics.podMonitorLabels }}
spec:
  # This names the job "remit", which the alert rules expect.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "remit.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
{{- end }}
{{- end }}
