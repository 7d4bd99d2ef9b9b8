# A node that moves before its first session with a restored manager needs "swarm reconnect".
seed 7200927
cluster managers=1 workers=2
+0s service-create name=site image=web:1 replicas=3
+8s cluster-backup
+800ms cluster-restore managers=off
+100ms host-move host=h2 return=true
