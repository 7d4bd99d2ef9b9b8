# A rollback that had nothing to change reported success while the update to that release was still in progress, and failed.
seed 25
cluster managers=1 workers=0
+0s stack-deploy stack=shop v=1
+0s stack-deploy stack=shop v=2 flaw=crash
+0s stack-deploy stack=shop v=3
+0s stack-rollback stack=shop to=2 detach=true
+700ms stack-rollback stack=shop to=2
+0s stack-deploy stack=shop v=4
