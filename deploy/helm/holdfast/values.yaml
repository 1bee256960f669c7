# The number of nodes: 1, 3 or 5. Three survive the loss of one, five the loss of two.
nodes: 3
# To change `nodes` of an installed cluster, set this to the present number. docs/operations/kubernetes.md has the other steps.
resizeFrom: 0
# An upgrade is rejected if it would stop a ready node while another is not ready. The number that the error names turns that
# check off for one upgrade. true turns it off for all.
forceRollout: false

# How a pod stops when it is deleted. `dev` ignores both values.
shutdown:
  # A node first waits up to this long until the cluster can commit without it. `helm uninstall` can take that long too.
  waitSeconds: 60
  # The pod then keeps serving for this long, at most 60, while Services and load balancers stop sending connections to it.
  delaySeconds: 5

# One server for development instead of a cluster. It accepts any credentials from anyone who can reach it, and its data ends
# with its pod. `nodes`, `storage` and `existingSecret` are ignored.
dev: false

# With `url`, equal instances keep everything in your Redis or Valkey: a Deployment without volumes. `nodes` and `storage` are ignored.
redis:
  # Such as redis://redis:6379. List several nodes of a Redis Cluster with commas. docs/operations/redis.md has the other forms.
  # Redis needs `appendonly yes` with `appendfsync always`, or a replica that confirms writes.
  url: ""
  # Any number, which an upgrade can change. null leaves the number to `kubectl scale` or an autoscaler; a new release then
  # starts with one instance.
  instances: 3
  # A Secret of yours with the key redis-password.
  passwordSecret: ""
  # A Secret of yours with the key ca.crt, for rediss:// with a private certificate authority.
  caSecret: ""

image:
  # No public registry has the image: push it to your own, and name that here.
  repository: holdfast
  # The default is the version of the chart.
  tag: ""
  pullPolicy: ""
imagePullSecrets: []

# The volume of each node. Kubernetes does not let an upgrade change these.
storage:
  size: 20Gi
  # The default is the cluster's default class.
  className: ""

# The server sizes its limits by the memory limit. Give it at least 512Mi.
resources:
  requests: { cpu: 250m, memory: 1Gi }
  limits: { memory: 1Gi }

# A Secret of yours with the keys cluster-secret, admin-token, seal-key and, for the metrics, viewer-token. Without it,
# `helm install` generates one, which upgrades and `helm uninstall` keep. `helm template` and Argo CD generate none.
existingSecret: ""

# Queues and topics that are created if they are missing, with the fields of [[queue]] and [[topic]] in holdfast.toml:
#   queues:
#     - { name: orders, account: "111122223333", visibility: 2m, dlq: { queue: orders-dlq, max_receives: 5 } }
#   topics:
#     - { name: events, account: "111122223333", subscriptions: [{ queue: orders, raw: true }] }
queues: []
topics: []

# Lets pods of this cluster assume roles with the tokens of their service accounts: docs/operations/identity.md. The servers get a
# service account without rights, with which they read the API server's public keys. On EKS, GKE and AKS, use `issuers` instead.
serviceAccountIssuer:
  enabled: false
  # What `holdfast role create --issuer` takes.
  name: k8s
  # The `issuer` that `kubectl get --raw /.well-known/openid-configuration` prints. It must lead to the API server.
  url: https://kubernetes.default.svc.cluster.local
  audience: holdfast

# Other issuers, for workloads or for signing in. They have the fields of [[auth.issuers]], except that files and secrets come from
# Secrets of yours: `existingSecret` with the key client-secret, `caSecret` with ca.crt, and `jwksSecret` with jwks.json.
#   issuers:
#     - { name: ci, url: https://ci.example.org, audience: holdfast }
#     - name: corp
#       url: https://login.example.org
#       client_id: holdfast
#       redirect_url: https://queues.example.org:4101/console/
#       existingSecret: holdfast-sign-in
issuers: []

# The rest of holdfast.toml, by section:
#   config:
#     server: { region: eu-west-1 }
#     log: { format: json }
config: {}
# A Secret of yours with a whole holdfast.toml, instead of `config`, `queues`, `topics` and the issuers. Its files appear in /etc/holdfast.
existingConfigSecret: ""
# More variables for the server, as in a pod. `config` can name a secret among them as "env:NAME".
# A variable with the name of one of the chart's own replaces it.
extraEnv: []

# A Secret of the type kubernetes.io/tls. With it, the client port and the control port accept only HTTPS.
tlsSecret: ""

# Networks whose connections do not wait behind a flood. The pod's node, which sends the probes, is always one of them.
priorityNetworks: []

# The Service for clients.
service:
  type: ClusterIP
  # PreferDualStack or RequireDualStack gives the Service an address of each family. By default it has only the cluster's first.
  ipFamilyPolicy: ""
  annotations: {}

# With `schedule`, a CronJob takes backups. Set config.backup.expect_every too, for an alert when they stop.
backup:
  # In cron's form, such as "7 * * * *".
  schedule: ""
  # s3://BUCKET/PREFIX
  to: ""
  # A Secret of yours whose keys become the job's variables: HOLDFAST_ADMIN_TOKEN (of an operator with the role backup),
  # HOLDFAST_BACKUP_KEY, and AWS_* for the bucket. The chart generates no backup key, because a key that exists only in this
  # cluster would be lost with it.
  existingSecret: ""
  # Older backups are deleted after each success. "" keeps all.
  keep: 7d
  # A job that has not finished by then is stopped, so that the next one can start. Allow for your slowest backup.
  deadlineSeconds: 3600
  # More arguments of `holdfast backup create`, such as --instance-role.
  extraArgs: []
  serviceAccountName: ""
  resources:
    requests: { cpu: 100m, memory: 256Mi }

# Both need the Prometheus Operator. `labels` are those by which your Prometheus selects such objects.
serviceMonitor:
  # Prometheus sends the Secret's viewer-token. If `existingSecret` has none, Helm generates one in a second Secret.
  enabled: false
  interval: 15s
  labels: {}
  # With `tlsSecret`: how Prometheus verifies the certificate.
  tlsConfig: {}
alerts:
  # The rules cover all releases that one Prometheus scrapes, so enable them in only one.
  enabled: false
  labels: {}

# "required" gives each node a machine of its own. "preferred" lets them share one, whose loss can then stop the cluster.
podAntiAffinity: required
nodeAffinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }

# The name of the objects. The default is the release's name, with "-holdfast" added unless it contains "holdfast".
fullnameOverride: ""
