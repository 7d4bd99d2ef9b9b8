# One server stores moments across a deployment, a restore and a time without them. A new server then returns to one of them.
seed 1
cluster managers=1 workers=0
journal-deploy name=shop
moments-start span=1h
+15s moments-mark as=calm
moments-requests for=1m max=12
moments-mark as=before-release
journal-deploy name=shop release=2
+15s moments-mark as=after-release
moments-check name=shop since=calm
+5s moments-restore name=shop at=before-release
+5s moments-restore name=shop at=after-release as=copy
+5s journal-remove name=copy
moments-stop
+20s moments-mark as=off
+5s moments-start span=1h
+30s moments-restore name=shop at=off gap=true
cluster-restore managers=off all=true ago=10s
+20s journal-stop name=shop
+25s moments-requests for=6m writes=0
