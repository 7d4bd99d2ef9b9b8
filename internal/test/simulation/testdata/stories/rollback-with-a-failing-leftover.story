# The target release has a crashing service that its file no longer defined, and the rollback reports that service.
seed 976999186
cluster managers=1 workers=0
+0s stack-deploy stack=shop v=1 set=2 with=before,build,worker flaw=settings
+0s stack-deploy stack=shop v=3 set=4 with=before,build
+0s stack-deploy stack=shop v=8 set=7 with=before,build,rollback flaw=migration
+0s stack-rollback stack=shop interrupt=1.5s
