# Three nodes of one cluster. Make the secrets first, only once, and save the seal key elsewhere too:
#
#   kubectl create secret generic holdfast \
#     --from-literal=cluster-secret="$(openssl rand -hex 32)" --from-literal=admin-token="$(openssl rand -hex 32)" \
#     --from-literal=seal-key="$(openssl rand -hex 32)" --from-literal=viewer-token="$(openssl rand -hex 32)"
#   kubectl create secret generic holdfast-config --from-file=holdfast.toml
#
# holdfast.toml has the keys of clients ([[key]]) and options. See docs/operations/kubernetes.md.
#
# Rendered from deploy/helm/holdfast by: UPDATE_REFERENCE=1 cargo xtask test --only 'test(the_plain_manifest)'
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels:
    app: "holdfast"
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: "holdfast"
spec:
  # A majority of the nodes must stay.
  maxUnavailable: 1
  selector:
    matchLabels:
      app: "holdfast"
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels:
    app: "holdfast"
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: "holdfast"
spec:
  # The nodes find each other before any of them is ready: the first start needs all of them.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: "holdfast"
  ports:
    - { name: cluster, port: 7901, targetPort: cluster }
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels:
    app: "holdfast"
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: "holdfast"
spec:
  # Any node serves any client.
  selector:
    app: "holdfast"
  ports:
    - { name: sqs, port: 4100, targetPort: sqs }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels:
    app: "holdfast"
    app.kubernetes.io/name: holdfast
    app.kubernetes.io/instance: "holdfast"
spec:
  serviceName: holdfast-nodes
  replicas: 3
  # One after the other would never begin: each is ready only when all have formed the cluster.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: "holdfast"
  template:
    metadata:
      labels:
        app: holdfast
        app.kubernetes.io/instance: holdfast
        app.kubernetes.io/name: holdfast
      annotations:
        checksum/pod: 7d6f89f37f18ce40862a6a3fca43c2c61c86d56d76945255c60c9e30d7fc7fa6
    spec:
      # The hook's wait, the server's stop delay, and 30 seconds for requests that were accepted.
      terminationGracePeriodSeconds: 95
      # They would set HOLDFAST_PORT, to the address of the Service.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: "holdfast"
      containers:
        - name: holdfast
          image: "holdfast:latest"
          args: ["serve", "--config", "/etc/holdfast/holdfast.toml", "--data-dir", "/var/lib/holdfast"]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NODE_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            # Keeps probes out of floods. With some network plugins they come from the node's bridge instead: list that address then.
            # Add other networks here, after commas: this replaces the list in the configuration file.
            - { name: HOLDFAST_PRIORITY_NETWORKS, value: "$(NODE_IP)" }
            # Both IPv4 and IPv6.
            - { name: HOLDFAST_BIND, value: "::" }
            # Services and load balancers send new connections to a pod for some seconds after its deletion.
            - { name: HOLDFAST_STOP_DELAY, value: "5s" }
            - { name: HOLDFAST_CLUSTER_LISTEN, value: "[::]:7901" }
            - { name: HOLDFAST_CLUSTER_ADVERTISE, value: "$(POD_NAME).holdfast-nodes:7901" }
            - name: HOLDFAST_CLUSTER_SEEDS
              value: "holdfast-0.holdfast-nodes:7901,holdfast-1.holdfast-nodes:7901,holdfast-2.holdfast-nodes:7901"
            - name: HOLDFAST_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: "holdfast", key: cluster-secret } }
            - name: HOLDFAST_CLUSTER_SECRET_PREVIOUS
              valueFrom: { secretKeyRef: { name: "holdfast", key: cluster-secret-previous, optional: true } }
            - name: HOLDFAST_ADMIN_TOKEN
              valueFrom: { secretKeyRef: { name: "holdfast", key: admin-token } }
            - name: HOLDFAST_ADMIN_TOKEN_PREVIOUS
              valueFrom: { secretKeyRef: { name: "holdfast", key: admin-token-previous, optional: true } }
            - name: HOLDFAST_SEAL_KEY
              valueFrom: { secretKeyRef: { name: "holdfast", key: seal-key } }
            - name: HOLDFAST_SEAL_KEY_PREVIOUS
              valueFrom: { secretKeyRef: { name: "holdfast", key: seal-key-previous, optional: true } }
            - name: HOLDFAST_VIEWER_TOKEN
              valueFrom: { secretKeyRef: { name: "holdfast", key: viewer-token, optional: true } }
          ports:
            - { name: sqs, containerPort: 4100 }
            - { name: control, containerPort: 4101 }
            - { name: cluster, containerPort: 7901 }
          # Alive also while there is no leader, and while it drains.
          livenessProbe:
            httpGet: { path: /health, port: control }
            periodSeconds: 10
            # A flood of connections can cost the probe a repeated handshake. That is no reason for a restart.
            timeoutSeconds: 8
            failureThreshold: 6
          readinessProbe:
            # The port that clients use: strangers who flood the control port do not take the node away from them.
            httpGet: { path: /ready, port: sqs }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                # The pod stops in any case, so the drain is forced. If the hook fails, the server still hands over at SIGTERM.
                command: ["holdfast", "cluster", "drain", "http://127.0.0.1:4101", "--wait", "60s", "--force"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: config, mountPath: /etc/holdfast, readOnly: true }
      volumes:
        - name: config
          # Readable for the server's group, which is that of the volumes.
          secret: { secretName: "holdfast-config", defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests: { storage: "20Gi" }
