# A service as Kubernetes has it, for `borgcfg import kubernetes examples/deployment.yaml`.
apiVersion: apps/v1
kind: Deployment
metadata: { name: site }
spec:
  replicas: 2
  selector: { matchLabels: { app: site } }
  strategy: { rollingUpdate: { maxUnavailable: 0, maxSurge: 1 } }
  template:
    metadata: { labels: { app: site } }
    spec:
      containers:
        - name: server
          image: busybox:1.37
          command: [httpd, -f, -p, $(PORT), -h, /www]
          env: [{ name: PORT, value: "8000" }]
          ports: [{ name: http, containerPort: 8000 }]
          resources: { requests: { cpu: 100m }, limits: { cpu: 200m, memory: 64Mi } }
          readinessProbe: { httpGet: { port: http, path: / }, periodSeconds: 1 }
          volumeMounts: [{ name: pages, mountPath: /www }]
      volumes: [{ name: pages, configMap: { name: pages } }]
---
apiVersion: v1
kind: ConfigMap
metadata: { name: pages }
data: { index.html: "Open today\n" }
---
apiVersion: v1
kind: Service
metadata: { name: www }
spec:
  type: NodePort
  selector: { app: site }
  ports: [{ port: 80, targetPort: http, nodePort: 30080 }]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: site }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: site }
  minReplicas: 2
  maxReplicas: 3
  metrics: [{ type: Resource, resource: { name: cpu, target: { type: Utilization, averageUtilization: 60 } } }]
