# Deployments from files, folders and git.
seed 1
cluster managers=1 workers=1
stack-deploy stack=shop v=1 with=config,secret
stack-deploy stack=shop v=2 set=2 with=config,secret via=plan
stack-rollback stack=shop
stack-preview stack=shop v=3 preview=pr ttl=25s
stack-status stack=shop
stack-deploy stack=proj v=5 with=build,canary,config
stack-await-copies stack=proj
stack-await-canary stack=proj
git-commit stack=repo v=7
git-follow
git-commit stack=repo v=9 webhook=true
stack-status stack=repo
webhook-rm stack=repo
git-unfollow
stack-rm stack=shop wait=true
