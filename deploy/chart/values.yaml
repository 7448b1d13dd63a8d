# Required: the image that you built from deploy/Dockerfile and pushed.
image: ""
imagePullSecrets: []
# Required: the URL at which people and agents reach Remit, such as https://remit.example.org.
url: ""
# Required: the name of the first administrator.
operator: ""

cluster:
  # Required: the namespaces that agents may use. They must exist, and must not include Remit's own.
  namespaces: []
  # The name of the system. Agents get query_NAME_get, propose_NAME_apply and so on.
  name: cluster
  # The ClusterRole that the pod's service account gets in each of those namespaces.
  role: edit
  server: https://kubernetes.default.svc

# A Secret whose key `url` is a Slack webhook for alerts.
slackSecret: ""

listen:
  # Use "[::]" in an IPv6 cluster.
  host: 0.0.0.0
  port: 8780

metrics:
  # Serves /metrics on the pod's own address, without a login. Neither the Service nor the Ingress leads there.
  enabled: false
  port: 9464
  # Creates a PodMonitor for the Prometheus Operator, with these labels. Otherwise the pod gets prometheus.io annotations.
  podMonitor: false
  podMonitorLabels: {}

ingress:
  enabled: true
  className: ""
  # The Secret with the certificate. Without it, the controller uses its default one.
  tlsSecret: ""
  # nginx's own limits, 1 MB and 60 seconds, would cut off large calls and slow reads. Other controllers ignore these.
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: 32m
    nginx.ingress.kubernetes.io/proxy-read-timeout: "675"
    nginx.org/client-max-body-size: 32m
    nginx.org/proxy-read-timeout: 675s

# The volume holds the keys and the journal, a SQLite file. It must be block storage, not NFS.
# A backup needs free space of 1.25 times the journal's size plus 64 MiB there, so keep the journal below a third of it.
storage:
  size: 10Gi
  className: ""

# More variables for the pod, such as those that `variables` under [backup] names.
extraEnv: []
extraEnvFrom: []
# More volumes, such as one for the daily backups or for secrets' scripts (defaultMode: 0550).
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
# For a cloud role, such as eks.amazonaws.com/role-arn.
serviceAccountAnnotations: {}

resources:
  requests: {cpu: 250m, memory: 1Gi}
