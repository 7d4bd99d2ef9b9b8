# The backup had a task without a node. The restored leader gave it another IP address than its running container had.
seed 27
cluster managers=1 workers=0
+0s service-create name=agent1 image=web:1 mode=global shoal.http=agent1.test network=app-network
+0s node-add role=manager
+7s quorum-lost survivor=leader after=2.4s return=one
+0s cluster-backup
+5.5s cluster-restore managers=emptied on=leader
