# The operator takes back an update that has completed.
cluster managers=1 workers=1
service-create name=web image=web:1 replicas=2 port=8100
service-update name=web image=web:2
+1s crash-point
service-rollback name=web
complete-command
