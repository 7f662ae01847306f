# docs/guides/kubernetes.md describes the installation.

# Required: an image built from deploy/Dockerfile, with its tag or digest.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The Secret with the keys secrets.yaml, tokens.yaml and, for a cluster, database-url.
# It is mounted at /etc/psych/secrets.
existingSecret: psych

# The content of runtime.yaml. It is merged over the chart's settings, and stored in a ConfigMap.
# "secrets: {token_key: null}" removes the chart's token key, so that one node on SQLite generates its own.
config: {}

# Published Specs by file name, without the extension. Each is a mapping or a string (--set-file).
specs: {}

# true makes every pod idle with its volumes mounted, so that you can restore a backup before anything serves it.
maintenance: false

cluster:
  # false runs one node on SQLite. true runs several on PostgreSQL. An upgrade cannot change this.
  enabled: false
  replicas: 3
  # An upgrade leaves the pods below this number as they are. With 2, it replaces only psych-2.
  partition: 0
  domain: cluster.local
  # A Secret with ca.pem, and POD.pem and POD-key.pem for each pod. If empty, the chart issues them.
  tlsSecret: ""
  # Only pods of this release may connect to the cluster ports.
  networkPolicy: true

# The volume of a single node. docs/guides/kubernetes.md shows how to enlarge it later.
persistence:
  size: 10Gi
  storageClass: ""

service:
  type: ClusterIP
  port: 8080
  # If set to the value of image, the Service skips the pods that still run another image.
  onlyImage: ""
  annotations: {}

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  # A Secret whose key "token" holds a token with the metrics role.
  tokenSecret: psych-metrics
  # The labels by which your Prometheus selects its ServiceMonitors.
  labels: {}
  # With config.http.tls, how Prometheus verifies the pods, as in {serverName: agents.example.com}.
  tlsConfig: {}

# How long a terminating pod keeps accepting requests while load balancers remove it.
preStopSeconds: 5
# How long it then waits for calls in flight.
drainSeconds: 30

# A pod's memory request and limit, unless resources sets either. Allow at least 512Mi, plus what
# stdio servers and sandboxed programs use. The runtime derives its memory budget and the Go memory
# limit from the limit, so do not set GOMEMLIMIT.
memory: 1Gi
resources:
  requests: {cpu: 250m}
# false gives the pod its own user namespace, which securityContext.procMount: Unmasked requires.
# docs/guides/kubernetes.md lists the settings that the sandbox needs.
hostUsers: true
# The defaults below meet the restricted Pod Security level. If your values do not, the chart reads
# the namespace and fails if its level would reject the pods. Set false if the namespace is exempt
# from Pod Security, or if you may not read it.
checkPodSecurity: true
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
serviceAccountName: ""
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
