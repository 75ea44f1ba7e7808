# Pods as `kubectl get replicasets,pods -A -o yaml` prints them. Two pods of the database and two of
# the shop run (the latter belong to a ReplicaSet of its Deployment), one run of the batch job has
# succeeded, and a pod without an owner is waiting.
apiVersion: v1
items:
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata:
    labels:
      app: web
      pod-template-hash: 7c6b9f5d44
      tier: front
    name: web-7c6b9f5d44
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: Deployment
      name: web
      uid: 6d2c1c56-0000-4000-8000-000000000011
    uid: 6d2c1c56-0000-4000-8000-000000000012
  spec:
    replicas: 6
    selector:
      matchLabels:
        app: web
        pod-template-hash: 7c6b9f5d44
    template:
      metadata:
        labels:
          app: web
          pod-template-hash: 7c6b9f5d44
          tier: front
      spec:
        containers:
        - image: registry.example/shop/web:1.4
          name: web
        priorityClassName: customer-facing
  status:
    replicas: 6
- apiVersion: v1
  kind: Pod
  metadata:
    creationTimestamp: "2026-03-02T08:00:00Z"
    generateName: web-7c6b9f5d44-
    labels:
      app: web
      pod-template-hash: 7c6b9f5d44
      tier: front
    managedFields:
    - apiVersion: v1
      fieldsType: FieldsV1
      fieldsV1:
        f:spec:
          f:containers:
            k:{"name":"web"}:
              .: {}
              f:image: {}
      manager: kube-controller-manager
      operation: Update
      time: "2026-03-02T08:00:00Z"
    name: web-7c6b9f5d44-2xk8p
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      controller: true
      kind: ReplicaSet
      name: web-7c6b9f5d44
      uid: 6d2c1c56-0000-4000-8000-000000000012
    uid: 6d2c1c56-0000-4000-8000-000000000021
  spec:
    containers:
    - image: registry.example/shop/web:1.4
      name: web
      ports:
      - containerPort: 8080
        protocol: TCP
      resources:
        limits:
          cpu: 500m
          memory: 1Gi
        requests:
          cpu: 500m
          memory: 1Gi
    initContainers:
    - image: registry.example/shop/migrate:1.4
      name: migrate
      resources:
        requests:
          cpu: "1"
          memory: 256Mi
    - image: registry.example/mesh/proxy:3
      name: proxy
      resources:
        requests:
          cpu: 100m
          memory: 128Mi
      restartPolicy: Always
    nodeName: worker-a0
    preemptionPolicy: PreemptLowerPriority
    priority: 100000
    priorityClassName: customer-facing
    schedulerName: default-scheduler
    tolerations:
    - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
      tolerationSeconds: 300
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
      tolerationSeconds: 300
  status:
    conditions:
    - lastProbeTime: null
      lastTransitionTime: "2026-03-02T08:00:09Z"
      status: "True"
      type: Ready
    phase: Running
    startTime: "2026-03-02T08:00:01Z"
- apiVersion: v1
  kind: Pod
  metadata:
    labels:
      app: web
      pod-template-hash: 7c6b9f5d44
      tier: front
    name: web-7c6b9f5d44-9qd4z
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      controller: true
      kind: ReplicaSet
      name: web-7c6b9f5d44
      uid: 6d2c1c56-0000-4000-8000-000000000012
  spec:
    containers:
    - image: registry.example/shop/web:1.4
      name: web
      ports:
      - containerPort: 8080
        protocol: TCP
      resources:
        limits:
          cpu: 500m
          memory: 1Gi
        requests:
          cpu: 500m
          memory: 1Gi
    initContainers:
    - image: registry.example/shop/migrate:1.4
      name: migrate
      resources:
        requests:
          cpu: "1"
          memory: 256Mi
    - image: registry.example/mesh/proxy:3
      name: proxy
      resources:
        requests:
          cpu: 100m
          memory: 128Mi
      restartPolicy: Always
    nodeName: worker-b0
    preemptionPolicy: PreemptLowerPriority
    priority: 100000
    priorityClassName: customer-facing
    schedulerName: default-scheduler
    tolerations:
    - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
      tolerationSeconds: 300
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
      tolerationSeconds: 300
  status:
    phase: Running
- apiVersion: v1
  kind: Pod
  metadata:
    labels:
      app: db
      apps.kubernetes.io/pod-index: "0"
      controller-revision-hash: db-5f7d
      statefulset.kubernetes.io/pod-name: db-0
    name: db-0
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      controller: true
      kind: StatefulSet
      name: db
      uid: 6d2c1c56-0000-4000-8000-000000000013
  spec:
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchExpressions:
            - {key: disktype, operator: In, values: [ssd]}
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app: db}
    containers:
    - image: registry.example/shop/db:16
      name: db
      resources:
        requests:
          cpu: "2"
          memory: 8Gi
    nodeName: worker-a1
    priority: 100000
    priorityClassName: customer-facing
    volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-db-0
  status:
    phase: Running
- apiVersion: v1
  kind: Pod
  metadata:
    labels:
      app: db
      apps.kubernetes.io/pod-index: "2"
      controller-revision-hash: db-5f7d
      statefulset.kubernetes.io/pod-name: db-2
    name: db-2
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      controller: true
      kind: StatefulSet
      name: db
      uid: 6d2c1c56-0000-4000-8000-000000000013
  spec:
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchExpressions:
            - {key: disktype, operator: In, values: [ssd]}
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app: db}
    containers:
    - image: registry.example/shop/db:16
      name: db
      resources:
        requests:
          cpu: "2"
          memory: 8Gi
    nodeName: worker-b0
    priority: 100000
  status:
    phase: Running
- apiVersion: v1
  kind: Pod
  metadata:
    name: train-x7v2m
    namespace: research
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: Job
      name: train
      uid: 6d2c1c56-0000-4000-8000-000000000014
  spec:
    containers:
    - image: registry.example/research/train:9
      name: train
    nodeName: gpu-b0
  status:
    phase: Succeeded
- apiVersion: v1
  kind: Pod
  metadata:
    labels:
      run: notebook
    name: notebook
    namespace: research
  spec:
    containers:
    - image: registry.example/research/notebook:1
      name: notebook
      resources:
        requests:
          cpu: 500m
          memory: 2Gi
  status:
    phase: Pending
kind: List
metadata:
  resourceVersion: ""
