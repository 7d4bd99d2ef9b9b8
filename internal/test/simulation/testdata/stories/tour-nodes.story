# The life of nodes, and of the cluster's keys.
seed 1
cluster managers=1 workers=0
service-create name=web1 image=web:1
cluster-update node-down-after=3s log-driver=json-file
node-add role=worker token=revoked
node-promote host=worker
autolock set=on
autolock set=rotate
+5s node-demote host=follower
+5s ca-rotate
host-lost host=worker automatically=true remove=15s
cluster-backup
+2s cluster-restore managers=running
