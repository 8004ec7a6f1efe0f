# See docs/operations/kubernetes.md.

master:
  # Required: the default image of scripts/packaging/Containerfile. The tag defaults to the chart's appVersion.
  image: ""
  # Changing this does not change the members: use raftctl peers, and remove members before their pods.
  replicas: 3
  # Lines of spark-defaults.conf for the masters alone. A change restarts no worker.
  properties: {}
  # Lets helm upgrade proceed although the restart of one master would cost the quorum. Pass it for one upgrade only.
  allowDegraded: false
  # The pods keep their volumes but run no master, so that raftctl can work on the data directories.
  stopped: false
  # Lets operators inject faults into the masters, and adds a pod to run raftctl drill in.
  enableDrills: false
  storage:
    size: 2Gi
    className: "" # the cluster's default
  # required keeps masters on different nodes. preferred also fits on a cluster with fewer nodes.
  antiAffinity: required
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 1Gi }
  # Any IDs but root's work. null leaves them to the platform, which must then assign an fsGroup, as OpenShift does.
  podSecurityContext: { runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532 }
  env: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  # Pass through to the pod, for example for snapshots. A claim template gives each master a volume of its own, and
  # cannot be added to an existing StatefulSet.
  volumes: []
  volumeClaimTemplates: []
  volumeMounts: []

worker:
  enabled: true
  # Required: the target "worker" of scripts/packaging/Containerfile. The tag defaults to the chart's appVersion.
  image: ""
  # auto leaves the number to an autoscaler or kubectl scale. So does null, which Helm can drop from reused values.
  replicas: 2
  # Runs a pod that marks the busy workers, so that scaling down removes idle ones. It may patch the namespace's pods.
  removeIdleFirst: false
  # Lines of spark-defaults.conf for workers and applications. A change replaces the workers, but no master.
  properties: {}
  # Offered to applications. The pod needs more memory than this, for the overhead of JVMs and for Python.
  cores: 2
  memory: 4g
  resources:
    requests: { cpu: 2, memory: 6Gi }
    limits: { memory: 6Gi }
  # How long a pod that is being stopped waits for its executors and drivers.
  drainSeconds: 600
  # As for the masters.
  podSecurityContext: { runAsUser: 185, runAsGroup: 185, fsGroup: 185 }
  env: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  # Pass through to the pod, for example for data or for identities in a cloud.
  serviceAccountName: ""
  volumes: []
  volumeMounts: []

# A Spark Connect server, for kubectl port-forward. Its pod has the workers' image, identity, environment and volumes.
connect:
  enabled: false
  # In addition to those of the workers. Without a limit, the server would keep all cores while it is idle.
  properties:
    spark.cores.max: 2
  resources:
    requests: { cpu: 500m, memory: 2Gi }
    limits: { memory: 2Gi }

# Lines of spark-defaults.conf for masters, workers and applications. A change restarts all pods, so prefer
# master.properties and worker.properties, which take precedence. Quote large numbers.
properties: {}

security:
  # Authenticate and encrypt Spark's RPC. Without it, any pod that reaches port 7077 can run code on the workers.
  authenticate: true
  # A Secret with these keys, instead of a generated one:
  #   spark-secret   spark.authenticate.secret
  #   master-tokens  the masters' token file
  #   admin-token    one of its operate tokens, for raftctl in the masters' pods
  #   worker-token   the password of the workers' pages
  existingSecret: ""
  tls:
    # HTTPS for the masters' web UI and API. Masters always use the certificate for mutual TLS with each other.
    enabled: false
    # A Secret with tls.crt, tls.key and ca.crt, instead of a generated one. The certificate must be valid for servers
    # and clients, and name *.NAME-masters.NAMESPACE.svc.DOMAIN and NAME.NAMESPACE.svc.DOMAIN.
    existingSecret: ""

# The masters' console and API under a host name of their own.
ingress:
  enabled: false
  host: ""
  className: "" # the cluster's default
  # A Secret with a certificate for the host. Without TLS, tokens cross the network in the clear.
  tlsSecret: ""
  annotations: {}
  # For the Service behind the Ingress, from which some controllers read their settings.
  serviceAnnotations: {}

# Admits connections to masters and workers only from each other and from these lists of NetworkPolicy peers.
networkPolicy:
  enabled: false
  # Drivers, submitters and workers outside this release, on all ports. The default is every pod of the namespace.
  clients:
    - podSelector: {}
  # The ingress controller and Prometheus, on the web ports only.
  webClients: []

# Needs the Prometheus Operator. With security.existingSecret it sends no token, so it may not get the metrics per user.
serviceMonitor:
  enabled: false
  labels: {}

imagePullSecrets: []
clusterDomain: cluster.local
