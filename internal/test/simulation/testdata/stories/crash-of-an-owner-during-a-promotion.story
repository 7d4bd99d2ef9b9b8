# Sidecars restart when their owner crashes. The checker must not blame a change of role at the same time.
seed 412644487
cluster managers=1 workers=2
+0s group-deploy replicas=1 volume=true vpn=2 app=1 order=stop-first failure=rollback
+0s node-promote host=worker &
+200ms group-crash name=pod_vpn
