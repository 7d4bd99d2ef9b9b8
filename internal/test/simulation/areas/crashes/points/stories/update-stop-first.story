# A rolling update that stops each task before its replacement starts.
cluster managers=1 workers=1
service-create name=web image=web:1 replicas=2 port=8100
+1s crash-point
service-update name=web image=web:2 update-order=stop-first
complete-command
