# A Compose project gets a new version: its migration job runs once, and two services and a secret follow.
cluster managers=1 workers=1
stack-deploy stack=proj v=1 with=job,secret,worker
+1s crash-point
stack-deploy stack=proj v=3 set=3 with=job,secret,worker
complete-command
