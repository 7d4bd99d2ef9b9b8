# A worker outlives its manager. Its changes then belong to the history of the restored cluster.
seed 1
cluster managers=1 workers=1
journal-deploy name=shop on=h2
moments-start span=1h
+25s cluster-restore managers=off all=true ago=5s reconnect=true
