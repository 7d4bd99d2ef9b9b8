# The leader runs the deployments of a Compose project to their end: without a client, after a failure, and after a cancellation.
seed 1
cluster managers=1 workers=1
stack-deploy stack=proj v=1 with=job,secret,worker
stack-deploy stack=proj v=3 set=3 with=job,secret,worker flaw=crash
stack-deploy stack=proj v=5 set=5 with=job,secret,worker
stack-cancel stack=proj v=7 set=7 with=job,secret,worker after=6s
stack-deploy stack=proj v=9 set=9 with=job,secret,worker interrupt=1s await=true
# A followed tag runs the migration first.
stack-deploy stack=shop v=11 with=follow,job,latest
stack-image-push stack=shop v=13 with=latest
+40s stack-status stack=shop
stack-image-push stack=shop v=15 with=latest webhook=true
