# A second scheduler, for pods with `schedulerName: fauxmaster`: a stock kube-scheduler, and `fauxmaster kube serve` as its
# extender. This file needs the namespace and the role in recorder.yaml. See docs/reference/kube-extender.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: scheduler
  namespace: fauxmaster
---
# kube-scheduler gets Kubernetes' two built-in roles for it, which follow the cluster's version, and a lease of its own.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fauxmaster-scheduler
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kube-scheduler"}
subjects:
  - {kind: ServiceAccount, name: scheduler, namespace: fauxmaster}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fauxmaster-volume-scheduler
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:volume-scheduler"}
subjects:
  - {kind: ServiceAccount, name: scheduler, namespace: fauxmaster}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: scheduler-lease
  namespace: fauxmaster
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [scheduler]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: scheduler-lease
  namespace: fauxmaster
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: scheduler-lease}
subjects:
  - {kind: ServiceAccount, name: scheduler, namespace: fauxmaster}
---
# The extender runs your policy, and may only list and watch.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: extender
  namespace: fauxmaster
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fauxmaster-extender
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: fauxmaster-recorder}
subjects:
  - {kind: ServiceAccount, name: extender, namespace: fauxmaster}
---
# A pod has only one service account, so the extender's token comes from a Secret. It is valid until the Secret is deleted.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: extender-token
  namespace: fauxmaster
  annotations:
    kubernetes.io/service-account.name: extender
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: scheduler
  namespace: fauxmaster
data:
  config.yaml: |
    apiVersion: kubescheduler.config.k8s.io/v1
    kind: KubeSchedulerConfiguration
    leaderElection:
      resourceNamespace: fauxmaster
      resourceName: scheduler
    profiles:
      - schedulerName: fauxmaster
        # Pack the pods that the policy misses. The policy leaves only one node, so scores never overrule it.
        pluginConfig:
          - name: NodeResourcesFit
            args:
              scoringStrategy: {type: MostAllocated}
    # The policy can choose only among the nodes that kube-scheduler has looked at.
    percentageOfNodesToScore: 100
    extenders:
      - urlPrefix: http://127.0.0.1:7180
        filterVerb: filter
        preemptVerb: preempt
        # Send the names of nodes instead of whole objects.
        nodeCacheCapable: true
        # If the extender is down or frozen, go on without it.
        ignorable: true
        httpTimeout: 2s
---
# Some clusters, such as GKE's, admit pods of a system priority class only in a namespace that has a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: critical-pods
  namespace: fauxmaster
spec:
  # The spare room is for replacements, because a pod on a lost node still counts.
  hard: {pods: "10"}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-cluster-critical]}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: scheduler
  namespace: fauxmaster
spec:
  replicas: 1
  # A new pod can then take the old pod's room, which keeps the plan of a steered drain valid.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: fauxmaster-scheduler}
  template:
    metadata:
      labels: {app: fauxmaster-scheduler}
      annotations:
        # This also keeps the pod's node out of the plans of `fauxmaster removable`.
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
    spec:
      # This is above every class that a user can create. Otherwise, the scheduler could preempt its own pod.
      priorityClassName: system-cluster-critical
      serviceAccountName: scheduler
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: extender
          # Build deploy/Containerfile, and push the image to where your nodes can pull it.
          image: localhost/cell-manager
          imagePullPolicy: IfNotPresent
          command: [tini, --, fauxmaster]
          args: [kube, serve, --policy=shape-fit-2, "--monitor=0.0.0.0:7181"]
          ports:
            - {name: metrics, containerPort: 7181}
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            failureThreshold: 300
          # This restarts a policy that hangs.
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext: &locked-down
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: extender-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: files, mountPath: /etc/fauxmaster, readOnly: true}
        - name: kube-scheduler
          # Use the minor version of your cluster.
          image: registry.k8s.io/kube-scheduler:v1.34.3
          command: [kube-scheduler]
          args: [--config=/etc/kube-scheduler/config.yaml, --secure-port=0]
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext: *locked-down
          volumeMounts:
            - {name: scheduler-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: config, mountPath: /etc/kube-scheduler, readOnly: true}
      volumes:
        - name: config
          configMap: {name: scheduler}
        # For a plan to steer, or a policy's file.
        - name: files
          configMap: {name: extender-files, optional: true}
        - name: extender-token
          secret: {secretName: extender-token}
        - name: scheduler-token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
