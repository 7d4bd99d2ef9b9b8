# The features that no other area uses.
seed 1
cluster managers=1 workers=1
try-overview
try-metrics
try-doctor
try-events
try-audit
try-log-only-role
try-exec
try-logs
try-route port=80 scheme=http tls=internal sticky=true health=/health allow=198.18.0.0/16 strip=true timeout=30s max-body=10m
try-route forward-auth=http://192.168.255.1:9091/verify auth=ann:$2y$05$aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa strip-auth=true
try-route-errors
try-site
try-registry
try-image-questions
try-lost-image
try-network
try-network-api
try-file kind=secret
try-file kind=config
try-client-cert
try-policy
try-quota
try-cluster-settings allow-privileged=true backup-every=24h http-trusted-proxies=10.9.0.0/16 image-gc=90% image-limit=50MB/s
try-cluster-settings http-private-source=true traefik-labels=true volume-homes=true ui=console.test ui-api=true logs-keep=7d logs-size=50MB logs-disk=20% wireguard=false
try-route login=true login.except=/app/hook
try-node-label host=h1 label=relay=true
try-node-label host=h2 label=metered=false
try-node-label host=h2 label=stay=false
try-node-label host=h2 label=build-node=true
try-node-label host=h2 label=build-memory=1GiB
try-node-label host=h2 label=remove-after=24h
try-node-label host=h2 label=public-addr=203.0.113.7
try-dns-provider
try-acme
try-oidc
try-floating-ip
try-reconnect
try-default-ipv6
try-alerts crash=true
try-tools
