services:
  worker:
    image: trainer
    deploy:
      resources:
        limits: { cpus: "2.5", memory: 1.5G, pids: 200 }
        reservations:
          cpus: "1"
          memory: 512M
          devices:
            - { driver: nvidia, count: 2, capabilities: [gpu] }
      placement:
        constraints: [node.labels.country == NO]
        preferences: [{ spread: node.labels.rack }]
        max_replicas_per_node: 1
