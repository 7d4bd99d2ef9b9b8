# A move updated a volume replica and then failed. The failover chose an older replica, and overwrote the newer one.
seed 307152
cluster managers=3 workers=0
+0s owner-deploy stack=vault detach=true
+0s owner-deploy stack=red with=bind
+0s token-create token=ci
+0s db-create name=db1 volume=data1 copies=3 copies.every=10s copies.failover=5s large=true mounts=bind stop=3s
+13.2s wait
+0s volume-move volume=data1
+0s group-deploy replicas=1 volume=true vpn=2 app=1 order=stop-first failure=rollback
+0s token-deploy token=ci stack=red-eu build=true
+600ms volume-move volume=data1 limit=100kB/s &
+300ms engine-hang host=h2 for=2.3s &
+0s group-deploy replicas=1 volume=true vpn=1 app=1 order=stop-first failure=rollback &
+1.2s engine-hang host=runs:db1 for=3.4s &
+0s token-create token=ann &
+0s volume-backup volume=data1
+0s replica-wait volume=data1
+300ms volume-wipe volume=data1 how=replaced reboot=true
+1.3s volume-backup volume=data1 keep=1
+0s replica-wait volume=data1 next=true
+11.5s group-deploy replicas=1 volume=true vpn=2 app=2 order=stop-first failure=pause
+200ms token-allow token=ci with=secret change=rm &
+0s token-trespass token=ann do=secret-name
+600ms node-reboot host=follower
