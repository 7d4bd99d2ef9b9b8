# The clone's disk names only the lost manager, so the clone cannot be refused.
seed 7200927
cluster managers=1 workers=2
+0s service-create name=site image=web:1 replicas=3
+8s cluster-backup
+800ms cluster-restore managers=off
+100ms host-clone host=h2 boot=3.1s join=true
