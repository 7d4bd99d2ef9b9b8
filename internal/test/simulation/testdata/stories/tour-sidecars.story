# A group of sidecars with a volume is updated, crashes, and moves.
seed 1
cluster managers=1 workers=1
group-deploy replicas=1 volume=true vpn=1 app=1 order=start-first failure=pause must-succeed=true
group-update name=pod_app image=web:3
group-crash name=pod_vpn
+15s group-move host=h1
+10s group-move host=h2
+10s group-update name=pod_app image=missing:1
group-deploy replicas=1 volume=true vpn=2 app=2 order=start-first failure=pause must-succeed=true
