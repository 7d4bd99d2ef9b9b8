# A branch gets no privilege of its stack's owner, and a promotion needs rights to both stacks.
seed 1
cluster managers=1 workers=1
owner-deploy stack=vault build=true
token-create token=ci
token-create token=release
token-create token=bob

token-preview-variable token=ci stack=red
token-preview-variable token=ci stack=vault
token-preview-variable token=bob stack=red
owner-deploy stack=red--pr
token-preview-public token=bob stack=red--pr do=public
token-preview-public token=ci stack=red--pr do=public
branch-preview token=ci stack=red
+1m branch-preview token=ci stack=red with=secret

token-promote token=ci stack=red build=true
token-promote token=release stack=red build=true
