# A failover to a destroyed volume replica could not finish, and did not return to the home node that had joined again.
seed 301751
cluster managers=3 workers=0
+0s cluster-upgrade pause=0s
+0s db-create name=db1 volume=data1
+4s volume-label volume=data1 add=copies=2,copies.every=10s
+0s replica-wait volume=data1
+1.2s replica-wipe volume=data1 how=replaced &
+0s host-lost host=runs:db1 remove=10.6s then=return
+15s wait
