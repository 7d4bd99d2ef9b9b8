# A deployment that replaces a secret, runs a migration before it updates a service, and prunes another service.
cluster managers=1 workers=1
stack-deploy stack=shop v=1 with=worker,secret
+1s crash-point
stack-deploy stack=shop v=2 set=2 with=before,secret prune=true
complete-command
