apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  # Only one pod may use the journal's file.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "remit.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "remit.labels" . | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: remit
        checksum/cluster: {{ toJson .Values.cluster | sha256sum | quote }}
        {{- if and (.Values.metrics).enabled (not .Values.metrics.podMonitor) }}
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ quote .Values.metrics.port }}
        {{- end }}
        {{- range $name, $value := .Values.podAnnotations }}
        {{ quote $name }}: {{ quote $value }}
        {{- end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      enableServiceLinks: false
      # The pod's pause process then collects orphaned processes.
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would open the keys to the group, and Remit would refuse them.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Creates the home on the first start, and applies changed namespaces on later ones.
        - name: setup
          args:
            - wrap
            - {{ .Values.cluster.name | quote }}
            - --kubernetes
            - --kubeconfig=/etc/remit/cluster/kubeconfig
            - {{ print "--namespace=" (join "," .Values.cluster.namespaces) | quote }}
            - {{ print "--operator=" (required "Set operator to your name." .Values.operator) | quote }}
            - --yes
          {{- include "remit.container" . | nindent 10 }}
      containers:
        - name: remit
          args:
            - up
            - {{ print "--url=" .Values.url | quote }}
            - "--listen={{ .Values.listen.host }}:{{ .Values.listen.port }}"
            {{- if .Values.slackSecret }}
            - --slack=/etc/remit/slack/url
            {{- end }}
          ports:
            - {name: http, containerPort: {{ .Values.listen.port }}}
            {{- if (.Values.metrics).enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
            {{- end }}
          # There is no liveness probe, because `remit up` restarts its own processes.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 5
          {{- include "remit.container" . | nindent 10 }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ .Release.Name }}}
        - name: tmp
          emptyDir: {}
        - name: kubeconfig
          configMap: {name: {{ .Release.Name }}}
        {{- with .Values.slackSecret }}
        - name: slack
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
