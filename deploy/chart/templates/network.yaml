apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {{- include "remit.labels" . | nindent 4 }}
  ports:
    - {name: http, port: 80, targetPort: http}
{{- if not (hasPrefix "https://" .Values.url) }}
{{- fail "Set url to an HTTPS URL, such as https://remit.example.org." }}
{{- end }}
{{- if .Values.ingress.enabled }}
{{- $host := (urlParse .Values.url).hostname | lower }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  annotations: {{ toJson .Values.ingress.annotations }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote $host }}]
      {{- with .Values.ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ .Release.Name }}, port: {name: http}}
{{- end }}
