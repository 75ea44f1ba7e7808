# An account with all the rights that `fauxmaster kube record` needs. optional/recording.yaml runs the recorder with it.
# See docs/kubernetes.md.
apiVersion: v1
kind: Namespace
metadata:
  name: fauxmaster
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: recorder
  namespace: fauxmaster
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fauxmaster-recorder
rules:
  - apiGroups: [""]
    resources: [nodes, pods, namespaces, services, persistentvolumes, persistentvolumeclaims]
    verbs: [list, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fauxmaster-recorder
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fauxmaster-recorder
subjects:
  - kind: ServiceAccount
    name: recorder
    namespace: fauxmaster
