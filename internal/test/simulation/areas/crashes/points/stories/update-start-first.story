# A rolling update that starts each replacement before the old task stops.
cluster managers=1 workers=1
service-create name=web image=web:1 replicas=2 port=8100
+1s crash-point
service-update name=web image=web:2 update-order=start-first
complete-command
