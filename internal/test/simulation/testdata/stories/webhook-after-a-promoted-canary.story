# The leader promotes the commit's canary. The stack then differs from the commit, and the webhook reports that.
seed 386463045
cluster managers=1 workers=1
+0s git-commit stack=repo v=1 with=before,build,canary,secret
+0s git-follow prune=true
+40s webhook-call stack=repo
