# A global service creates an empty volume on the node that the data then moves to. A prune must not remove the data.
seed 855109668
cluster managers=1 workers=1
+0s db-create name=db1 volume=data1
+8s db-reader volume=data1 for=5s
+5s volume-move volume=data1 all=true
+1s docker-prune stop=db1
