# Three large nodes in three zones, and two services.
apiVersion: v1
kind: Node
metadata:
  name: worker-a
  labels:
    kubernetes.io/hostname: worker-a
    node.kubernetes.io/instance-type: large
    topology.kubernetes.io/zone: a
status:
  allocatable: {cpu: 15900m, memory: 61Gi, pods: 110}
---
apiVersion: v1
kind: Node
metadata:
  name: worker-b
  labels:
    kubernetes.io/hostname: worker-b
    node.kubernetes.io/instance-type: large
    topology.kubernetes.io/zone: b
status:
  allocatable: {cpu: 15900m, memory: 61Gi, pods: 110}
---
apiVersion: v1
kind: Node
metadata:
  name: worker-c
  labels:
    kubernetes.io/hostname: worker-c
    node.kubernetes.io/instance-type: large
    topology.kubernetes.io/zone: c
status:
  allocatable: {cpu: 15900m, memory: 61Gi, pods: 110}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 9
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - {name: main, image: web, resources: {requests: {cpu: 900m, memory: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: search}
spec:
  replicas: 2
  selector: {matchLabels: {app: search}}
  template:
    metadata: {labels: {app: search}}
    spec:
      containers:
        - {name: main, image: search, resources: {requests: {cpu: 7, memory: 12Gi}}}
