# The deployment of a commit undoes a canary's promotion, so the canary is aborted and the webhook reports a failure.
seed 976998915
cluster managers=1 workers=0
+0s git-commit stack=repo v=1 with=build,canary,rollback replicas=2
+0s git-follow
+14s git-commit stack=repo v=1 with=build,canary,rollback replicas=2 readme=1 webhook=true
