{{- if not (and .Values.cluster.namespaces (kindIs "slice" .Values.cluster.namespaces)) }}
{{- fail "List the namespaces that agents may use, such as --set 'cluster.namespaces={shop}'." }}
{{- end }}
{{- if has .Release.Namespace .Values.cluster.namespaces }}
{{- fail "Install Remit in a namespace of its own. A pod in that namespace could mount Remit's keys." }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
  {{- with .Values.serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  # Remit reads the token's file for each request, so it follows the kubelet's rotation.
  kubeconfig: |
    apiVersion: v1
    kind: Config
    current-context: {{ .Values.cluster.name | quote }}
    contexts:
      - name: {{ .Values.cluster.name | quote }}
        context: {cluster: {{ .Values.cluster.name | quote }}, user: pod}
    clusters:
      - name: {{ .Values.cluster.name | quote }}
        cluster:
          server: {{ .Values.cluster.server | quote }}
          certificate-authority: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
    users:
      - name: pod
        user: {tokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token}
{{- range uniq .Values.cluster.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  # The name contains the role, because a binding's role cannot be changed.
  name: "{{ $.Release.Namespace }}:{{ $.Release.Name }}:{{ $.Values.cluster.role }}"
  namespace: {{ quote . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $.Values.cluster.role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $.Release.Name }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
