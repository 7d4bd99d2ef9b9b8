# A generated story with the theme nodes. It is stored, because the story of a seed changes with every new action.
seed 4
cluster managers=1 workers=0
+0s raft-log-shorten entries=20
+0s owner-deploy stack=vault detach=true
+0s owner-deploy stack=red
+0s token-create token=ci with=device
+0s service-create name=single1 image=web:1 shoal.exclusive=true port=8551 shoal.proxy-protocol=v2
+0s service-create name=single2 image=web:1 shoal.exclusive=true shoal.http=single2.test health=1s secret=app-secret config=app-config
+0s node-add role=worker
+0s db-create name=store volume=stored copies=2 copies.every=10s copies.failover=10s
+9.4s wait
+2.8s host-lost host=runs:store remove=19.5s then=replace
+0s daemon-kill host=runs:single1 for=700ms &
+0s cluster-backup
+13.7s cluster-restore managers=off &
+200ms try-exec
+500ms try-metrics
+700ms autolock set=on
+0s node-leave host=h1 rejoin=8.9s
+6.3s service-update name=single2 update-order=start-first
+300ms service-remove name=single2
+0s host-lost host=h1 remove=9.5s then=replace
