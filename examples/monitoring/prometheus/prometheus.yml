global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [rules.yml]
scrape_configs:
  - job_name: mini
    # The minid of this host lists all nodes, if it is a manager.
    http_sd_configs:
      - url: http://127.0.0.1:9323/targets
        refresh_interval: 30s
