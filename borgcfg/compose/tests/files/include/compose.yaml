include:
  - path: billing/compose.yaml
    env_file: billing/versions.txt
services:
  front:
    image: front:${TAG:-latest}
    depends_on: [invoices]
