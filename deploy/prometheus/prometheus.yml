# Scrapes the cluster of docs/operations/deploy.md. Create the certificate with
# `flotilla cert create-client prometheus`. With authentication on, that user needs a role with --monitor.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: flotilla
    scheme: https
    tls_config:
      ca_file: certs/ca.crt
      cert_file: certs/client.prometheus.crt
      key_file: certs/client.prometheus.key
    static_configs:
      - targets: ["db1:8080", "db2:8080", "db3:8080"]
