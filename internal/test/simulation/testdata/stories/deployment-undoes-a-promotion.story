# The later deployment undoes a canary's promotion. The canary is aborted while its service is still being updated.
seed 93821901
cluster managers=1 workers=2
+0s db-create name=db1 volume=data1 large=true
+3.7s wait
+0s stack-deploy stack=shop v=1 with=build,canary,config,job,secret,worker
+0s stack-await-copies stack=shop
+0s stack-deploy-twice stack=shop v=1 with=build,canary,config,job,secret,worker readme=1 earlier=2 by=1.8s
