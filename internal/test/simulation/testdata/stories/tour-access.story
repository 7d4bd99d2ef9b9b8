# Tokens do their work, and are refused what their roles do not include.
seed 1
cluster managers=3 workers=0
owner-deploy stack=vault detach=true
owner-deploy stack=red with=bind
token-create token=ci
token-create token=oncall
token-create token=regions
token-create token=bob ttl=1m

# The service has a bind mount, so the token may scale it, but not change its tasks.
token-routine token=ci stack=red do=scale
token-service token=ci stack=red do=image
token-webhook token=ci stack=red on=follower
token-deploy token=ci stack=red with=capability

# Rollbacks and canaries do not lead back to the bind mount.
owner-deploy stack=red
token-rollback token=ci stack=red what=service
token-rollback token=ci stack=red what=stack to=1
token-service token=ci stack=red do=canary
owner-deploy stack=red with=bind detach=true
+10s owner-deploy stack=red

# The owner's next deployment does not give the token's image a bind mount.
token-service token=ci stack=red do=image
owner-deploy stack=red with=bind resolve=changed
token-allow token=ci with=capability change=add
token-deploy token=ci stack=red with=capability build=true
token-git token=ci stack=red with=bind

token-deploy token=ci stack=red--pr
token-deploy token=regions stack=red-eu
token-routine token=regions stack=red--pr do=logs
token-routine token=ci stack=red do=exec
token-routine token=oncall stack=red-eu do=scale
token-look token=regions
token-can-i token=oncall verb=update kind=service stack=red
token-trespass token=ci do=update service=vault_web
token-trespass token=ci do=token

# A protected stack keeps its services, and still takes commits, images and rollbacks.
token-create token=dev
token-create token=lead
owner-deploy stack=red
owner-protect do=protect
token-remove token=dev do=down
token-remove token=lead do=stack
token-remove token=ci do=service
token-trespass token=lead do=unprotect
token-deploy token=dev stack=red
token-git token=dev stack=red
token-service token=dev stack=red do=create
token-service token=dev stack=red do=image
token-routine token=dev stack=red do=exec
token-routine token=dev stack=red do=backups
token-routine token=lead stack=red do=backups
token-rollback token=dev stack=red what=stack
owner-protect do=unprotect

token-rotate token=ci keep-old=4s
token-rm token=oncall
token-rm token=ci
token-webhook token=ci stack=red on=leader
