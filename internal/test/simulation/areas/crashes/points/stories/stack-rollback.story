# A stack returns to its previous release, not to the one before that, with its secret and without repeating its migration.
cluster managers=1 workers=1
stack-deploy stack=shop v=1 with=secret
stack-deploy stack=shop v=2 set=2 with=job,secret
stack-deploy stack=shop v=3 set=3 with=job,secret
+1s crash-point
stack-rollback stack=shop
complete-command
