# A generated story with the theme access. It is stored, because the story of a seed changes with every new action.
seed 4
cluster managers=1 workers=0
+0s raft-log-shorten entries=20
+0s owner-deploy stack=vault detach=true
+0s owner-deploy stack=red
+0s token-create token=ci with=device
+0s service-create name=single1 image=web:1 shoal.exclusive=true port=8551 shoal.proxy-protocol=v2
+0s service-create name=single2 image=web:1 shoal.exclusive=true shoal.http=single2.test health=1s secret=app-secret config=app-config
+3.4s owner-rollback stack=red what=stack to=3
+2.8s token-webhook token=ci stack=red on=follower
+0s daemon-kill host=runs:single2 for=700ms &
+0s token-look token=ci
+14s try-acme &
+0s node-add role=worker
+400ms node-leave host=worker force=true rejoin=4.2s
+300ms daemon-pause host=runs:single1 for=7.7s &
+12.6s service-canary name=single1 image=web:4 canary=50% after=5.8s then=promote
+0s owner-deploy stack=red
+0s token-service token=ci stack=red do=canary
+0s owner-deploy stack=red detach=true with=privileged
+6.3s token-canary-wait for=6.5s
+300ms service-remove name=single2
