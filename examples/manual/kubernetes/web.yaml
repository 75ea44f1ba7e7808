apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec:
  containers:
    - name: web
      image: web
      resources:
        requests: {cpu: "2", memory: 4Gi}
