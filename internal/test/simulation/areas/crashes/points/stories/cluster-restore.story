# All managers lose their data. The cluster is restored from a backup on one of them, and the others join as workers.
cluster managers=1 workers=1
service-create name=web image=web:1 replicas=2 port=8100
service-create name=db image=db:1 mount=src=data,dst=/data on=h1
+1s cluster-backup
+1s crash-point
cluster-restore managers=emptied on=leader
