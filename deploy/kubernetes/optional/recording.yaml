# Runs `fauxmaster kube record` in the cluster, and writes one file per day to a volume. This file needs the account in
# ../recorder.yaml, and is in its own folder so that `kubectl apply -f deploy/kubernetes` skips it.
# See docs/reference/kube-recordings.md.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: recordings
  namespace: fauxmaster
spec:
  # Add a `storageClassName` if your cluster has no default class.
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: recorder
  namespace: fauxmaster
spec:
  replicas: 1
  # Only one node at a time can mount the volume.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: fauxmaster-recorder}
  template:
    metadata:
      labels: {app: fauxmaster-recorder}
      annotations:
        # An eviction would split the day into two files.
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
    spec:
      serviceAccountName: recorder
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise, each new pod would open the earlier files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: recorder
          # Build deploy/Containerfile, and push the image to where your nodes can pull it.
          image: &image localhost/cell-manager
          imagePullPolicy: IfNotPresent
          # Each start names a new file after the time. With `exec`, SIGTERM reaches the recorder, which then ends its file.
          command: [tini, --, sh, -c]
          args:
            - exec fauxmaster kube record --for=24h --out="$(date -u +%Y-%m-%d-%H%M%S-%3N).jsonl.gz"
          workingDir: /recordings
          resources:
            requests: {cpu: 50m, memory: 128Mi}
          securityContext: &locked-down
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: recordings, mountPath: /recordings}
        # `kubectl exec` needs a running container, even while the recorder fails because the volume is full.
        - name: files
          image: *image
          imagePullPolicy: IfNotPresent
          command: [tini, --, sleep, infinity]
          workingDir: /recordings
          resources:
            requests: {cpu: 1m, memory: 8Mi}
          securityContext: *locked-down
          volumeMounts:
            - {name: recordings, mountPath: /recordings}
      volumes:
        - name: recordings
          persistentVolumeClaim: {claimName: recordings}
