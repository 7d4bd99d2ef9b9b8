# The first deployment of a stack, in which a service waits for a migration job.
cluster managers=1 workers=1
+1s crash-point
stack-deploy stack=shop v=1 with=job,secret,route
complete-command
