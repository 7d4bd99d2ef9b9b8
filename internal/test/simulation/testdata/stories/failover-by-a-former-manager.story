# The old manager is cut off from the home node, and fails the volume over while the restored cluster keeps using it.
seed 701266492
cluster managers=1 workers=1
+0s db-create name=db1 volume=data1 large=true
+0s volume-label volume=data1 add=copies.failover=5s
+0s volume-label volume=data1 add=copies=2,copies.every=10s
+0s replica-wait volume=data1
+800ms home-lost volume=data1 for=16.2s cut=true &
+0s cluster-backup
+0s cluster-restore managers=running reconnect=true &
