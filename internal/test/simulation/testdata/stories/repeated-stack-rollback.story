# The leader was lost during a step of a rollback. The repeated rollback returned to the release that the first one was leaving.
seed 1
cluster managers=3 workers=0
+0s stack-deploy stack=shop v=1 with=secret
+0s stack-deploy stack=shop v=2 set=2 with=job,secret
+0s stack-deploy stack=shop v=3 set=3 with=job,secret
+1s crash-point after=6
+0s stack-rollback stack=shop
+0s complete-command
+0s expect-end part=containers is="shop_web 192.168.255.1:5000/apps/shop:2 [SETTINGS=2] serving=true"
