# A generated story with the theme volumes. It is stored, because the story of a seed changes with every new action.
seed 3
cluster managers=1 workers=1
+0s owner-deploy stack=vault detach=true
+0s owner-deploy stack=red
+0s token-create token=ci
+0s db-create name=db1 volume=data1 with=sleep label=backup.before=echo
+6.5s wait
+0s service-create name=web1 image=web:1 replicas=2 port=8627 replicas-max-per-node=1
+0s service-create name=agent1 image=web:1 mode=global port=8509 constraint=node.labels.zone!=west secret=app-secret config=app-config
+800ms rebalance
+500ms token-rollback token=ci stack=red what=service to=0
+100ms service-remove name=web1
+4.4s volume-backup volume=data1 keep=1
+2.8s token-service token=ci stack=red--pr do=image
+400ms bucket-full volume=data1 free=2000 keep=1
+700ms token-trespass token=ci do=webhook-name
+0s volume-restore volume=data1 force=true
+200ms volume-confirm volume=data1
+800ms volume-move volume=data1 all=true
+0s rebalance &
+4s volume-move volume=data1 all=true force=true &
+200ms volume-move volume=data1 to=h2
