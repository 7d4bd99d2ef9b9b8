# An administrator's deployment gave a token's image a secret of another stack, after the token was removed and another
# deployment had kept the image.
seed 7052
cluster managers=1 workers=2
+0s owner-deploy stack=vault detach=true
+0s owner-deploy stack=red
+0s token-create token=ci
+5s token-service token=ci stack=red do=image
+5s token-rm token=ci
+1s owner-deploy stack=red resolve=changed with=secret
+1s owner-deploy stack=red resolve=changed
+1s owner-deploy stack=red resolve=changed with=secret
+1s owner-deploy stack=red resolve=never with=bind
