# The migration of a Compose project succeeds, but its new image crashes. The job, both services and the secret return.
cluster managers=1 workers=1
stack-deploy stack=proj v=1 with=job,secret,worker
+1s crash-point
stack-deploy stack=proj v=3 set=3 with=job,secret,worker flaw=crash
complete-command fails=true
