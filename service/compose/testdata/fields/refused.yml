# Every field that ends the command.
jobs: {a: b}
models: {llm: {model: m}}
services:
  web:
    image: web:1
    annotations: {a: b}
    blkio_config: {weight: 10}
    cpu_count: 1
    cpu_percent: 10
    cpu_period: 1000
    cpu_quota: 1000
    cpu_rt_period: 1000
    cpu_rt_runtime: 1000
    cpu_shares: 10
    cpuset: "0"
    deploy:
      resources:
        reservations:
          devices:
            - capabilities: [gpu]
              device_ids: ["0"]
              options: {a: b}
    device_cgroup_rules: [c 1:3 mr]
    gpus:
      - capabilities: [gpu]
        device_ids: ["0"]
        options: {a: b}
    mem_swappiness: 1
    memswap_limit: 1M
    models: [llm]
    networks:
      back:
        interface_name: eth9
        link_local_ips: [169.254.9.9]
        mac_address: 02:00:00:00:00:01
    oom_kill_disable: true
    ports:
      - target: 80
        host_ip: 127.0.0.1
    pre_start: [{command: x, hostname: x}]
    provider: {type: x}
    runtime: runsc
    storage_opt: {size: 1G}
    umask: "022"
    use_api_socket: true
    uts: host
    volumes:
      - type: volume
        source: data
        target: /data
        image: {subpath: x}
networks:
  back:
    enable_ipv4: true
volumes:
  data:
