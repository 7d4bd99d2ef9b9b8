# The leader takes back an update whose tasks crash. The command is detached, because it would fail without a crash, too.
cluster managers=1 workers=1
service-create name=web image=web:1 replicas=2 port=8100 update-failure-action=rollback
+1s crash-point
service-update name=web image=crash:2 detach=true
complete-command
+5s wait
