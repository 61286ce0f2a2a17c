global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [rules.yml]
scrape_configs:
  - job_name: mini
    static_configs:
      # List the metrics-address of every node.
      - targets: ["127.0.0.1:9323"]
