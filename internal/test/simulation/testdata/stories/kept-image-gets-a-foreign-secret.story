# An administrator's deployment kept the image that a token had set, and gave it a secret of another stack.
seed 7052
cluster managers=1 workers=2
+0s owner-deploy stack=vault detach=true
+0s owner-deploy stack=red
+0s token-create token=ci
+9.3s token-service token=ci stack=red do=image
+800ms owner-deploy stack=red resolve=changed with=secret
